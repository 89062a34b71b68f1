// Many queues with a backlog share one limit. All their consumers' windows would fit into it, but not a whole page for each.
#pragma once

#include "../report.hpp"
#include "database.hpp"
#include "incident.hpp"

// The settings are those of with_many_queues().
Table compare_many_queues(Database& database, const CursorSettings& settings);
