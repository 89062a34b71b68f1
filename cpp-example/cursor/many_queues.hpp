// Many queues with a backlog share one limit, which fits all their prefetch windows, but not a whole page per queue.
#pragma once

#include "../report.hpp"
#include "database.hpp"
#include "incident.hpp"

// The settings are those of with_many_queues().
Table compare_many_queues(Database& database, const CursorSettings& settings);
