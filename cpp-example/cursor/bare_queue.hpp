// A bare cursor, with the constructor of the rivals.
#pragma once

#include "incident.hpp"
#include <queuecore.hpp>

// As in the report, a queue has no limit of its own.
class BareQueue : public queuecore::Cursor {
  public:
    using Memory = queuecore::Usage;

    BareQueue(Memory& broker, queuecore::Store& store, const CursorSettings& settings)
        : Cursor(queuecore::Usage(0, &broker), store, options(settings)) {}

  private:
    static qc_cursor_options options(const CursorSettings& settings) {
        qc_cursor_options options{};
        options.page_messages = settings.page;
        options.page_bytes = settings.page * settings.message_size;
        return options;
    }
};
