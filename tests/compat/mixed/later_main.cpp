// Contains no inline function of the library, so the loader takes those from the first shared object that has them: the release's.
extern "C" void run_later_plugin();

int main() { run_later_plugin(); }
