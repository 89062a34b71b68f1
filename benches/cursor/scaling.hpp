// Measures how the cost of a call grows with the number of queues and of messages in flight.
#pragma once

// Prints a table. Returns the highest ratio of the cost at ten times the size to that at the usual size.
double measure_scaling();
