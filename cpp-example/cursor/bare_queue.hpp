// Adapts a bare cursor to the constructor of the baselines.
#pragma once

#include "incident.hpp"
#include <queuecore.hpp>

// As in the report, a queue has no limit of its own.
class BareQueue : public queuecore::Cursor {
  public:
    using Memory = queuecore::Usage;

    BareQueue(Memory& broker, queuecore::Store& store, const CursorSettings& settings)
        : Cursor(queuecore::Usage(0, &broker), store, settings.page_options<qc_cursor_options>()) {}

    void on_sent(std::uint64_t /*sequence*/) {}
};
