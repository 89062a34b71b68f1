// Puts the C++ reference broker behind just enough STOMP that the same tests can drive it and the STOMP broker. It trusts
// its clients, and of the STOMP broker's options it reads only --data. DELETE, which removes a queue, is an extension.
// Link with -lsqlite3.
#include "../../broker/broker.hpp"

#include <arpa/inet.h>
#include <csignal>
#include <iostream>
#include <netinet/tcp.h>

using namespace example;

namespace {

struct Frame {
    std::string command, body;
    std::map<std::string, std::string> headers;
};

bool read_line(std::FILE* input, std::string& line, char end = '\n') {
    line.clear();
    for (int next = 0; (next = getc_unlocked(input)) != EOF; line += static_cast<char>(next)) {
        if (next == end) return true;
    }
    return false;
}

bool read_frame(std::FILE* input, Frame& frame) {
    frame = {};
    std::string line;
    if (!read_line(input, frame.command)) return false;
    while (read_line(input, line) && !line.empty()) {
        frame.headers[line.substr(0, line.find(':'))] = line.substr(line.find(':') + 1);
    }
    frame.body.resize(std::strtoul(frame.headers["content-length"].c_str(), nullptr, 10));
    return std::fread(frame.body.data(), 1, frame.body.size(), input) == frame.body.size() && read_line(input, line, '\0');
}

// Only the broker's loop uses it. Its socket stays open until the process ends.
class Session : public std::enable_shared_from_this<Session> {
  public:
    Session(Broker& broker, int socket) : broker_(broker), socket_(socket) {}

    void handle(Frame frame) {
        auto& headers = frame.headers;
        const Confirm confirm = [self = shared_from_this(), receipt = headers["receipt"]](Outcome outcome) {
            if (outcome != Outcome::stored) self->send("ERROR\nmessage:the store has refused the change\n");
            else if (!receipt.empty()) self->send("RECEIPT\nreceipt-id:" + receipt + "\n");
        };
        if (frame.command == "CONNECT") {
            producer_ = broker_.producers().add([] {});
            send("CONNECTED\nversion:1.2\n");
        } else if (frame.command == "SEND") {
            const Body body = make_body(headers["deduplication-id"], std::move(frame.body));
            broker_.producers().publish(producer_, broker_.queues().open(headers["destination"]), body, confirm);
        } else if (frame.command == "SUBSCRIBE") {
            subscribe(headers["destination"], std::stoul(headers["prefetch-count"]));
            confirm(Outcome::stored);
        } else if (frame.command == "ACK") {
            const std::string& id = headers["id"];
            broker_.consumers().acknowledge(consumers_.at(std::stoul(id)), std::stoull(id.substr(id.find('-') + 1)));
        } else if (frame.command == "DELETE") {
            broker_.queues().remove(headers["destination"], confirm);
        } else {
            close();
            confirm_after_deletes(confirm);
        }
    }

    void close() {
        broker_.producers().remove(producer_);
        for (const ConsumerId consumer : consumers_) broker_.consumers().unsubscribe(consumer);
    }

  private:
    void subscribe(const std::string& name, std::size_t prefetch) {
        const auto deliver = [this, name, index = consumers_.size()](const owning::Delivery<Body>& message) {
            const std::string id = std::to_string(message.sequence), &text = message.body->text;
            send("MESSAGE\ndestination:" + name + "\nmessage-id:" + id + "\nack:" + std::to_string(index) + "-" + id +
                     "\ncontent-length:" + std::to_string(text.size()) + "\n",
                 text);
            broker_.consumers().on_sent(consumers_[index], message.sequence);
        };
        consumers_.push_back(broker_.consumers().subscribe(broker_.queues().open(name), prefetch, deliver, {}, no_connection));
    }

    void confirm_after_deletes(const Confirm& confirm) {
        if (broker_.consumers().pending_deletes() == 0) return confirm(Outcome::stored);
        usleep(100);
        broker_.post([self = shared_from_this(), confirm] { self->confirm_after_deletes(confirm); });
    }

    // A client that does not read blocks only this session's own thread.
    void send(const std::string& head, const std::string& body = "") {
        output_.post([socket = socket_, bytes = head + "\n" + body + '\0'] {
            std::ignore = ::send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL);
        });
    }

    Broker& broker_;
    const int socket_;
    EventLoop output_;
    ProducerId producer_ = 0;
    std::vector<ConsumerId> consumers_;
};

// Connections may post events while they hold the mutex, and the broker exists.
std::mutex mutex;
Broker* running = nullptr;

void serve(int socket) {
    // The stream is never closed, because the broker may still write to its socket after this thread has ended.
    std::FILE* input = fdopen(socket, "r");
    std::unique_lock lock(mutex);
    if (running == nullptr) return; // NOLINT(clang-analyzer-unix.Stream)
    const auto session = std::make_shared<Session>(*running, socket);
    for (bool is_open = true; is_open;) {
        lock.unlock();
        Frame frame;
        is_open = read_frame(input, frame);
        lock.lock();
        if (running == nullptr) break;
        running->post([session, is_open, frame = std::move(frame)] { is_open ? session->handle(frame) : session->close(); });
    }
}

// Returns the port, which the system chooses.
int listen_on_loopback() {
    const int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    if (listener < 0) throw std::runtime_error("cannot create a socket");
    sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    auto* generic = reinterpret_cast<sockaddr*>(&address);
    socklen_t size = sizeof address;
    setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    if (bind(listener, generic, size) != 0 || listen(listener, 100) != 0 || getsockname(listener, generic, &size) != 0) {
        throw std::runtime_error("cannot listen");
    }
    std::thread([listener] {
        for (;;) std::thread(serve, accept(listener, nullptr, nullptr)).detach();
    }).detach();
    return ntohs(address.sin_port);
}

// After a failure, this shuts down in order too, so that the tests cover what closing the store does then.
int run(const std::string& directory) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGUSR1);
    std::filesystem::create_directories(directory);
    pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    MessageStore store(directory + "/queues.db");
    Options options;
    options.on_failure = [](const std::string& /*reason*/) { kill(getpid(), SIGUSR1); };
    Broker broker(store, queuecore::Usage(8 << 20), [](ConnectionId) {}, options);
    running = &broker;
    std::cout << "listening on 127.0.0.1:" << listen_on_loopback() << ",\n" << std::flush;
    int signal = 0;
    sigwait(&signals, &signal);
    const std::lock_guard lock(mutex);
    running = nullptr;
    return signal == SIGTERM ? 0 : 1;
}

} // namespace

int main(int count, char** arguments) {
    try {
        char** option = std::find(arguments, arguments + count - 1, std::string_view("--data"));
        if (option == arguments + count - 1) throw std::invalid_argument("--data DIRECTORY is missing");
        _exit(run(option[1]));
    } catch (const std::exception& error) {
        std::fprintf(stderr, "error: %s\n", error.what());
        _exit(1);
    }
}
