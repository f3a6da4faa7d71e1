// Runs a trace through the heartbeat thread's code, for test/native/heartbeat-model.test.ts.
//
// Each line of standard input is a step (`Step` in test/native/heartbeat-twins.ts), and each line
// of output is the state after it, as JSON. Times are milliseconds.
//
// This file replaces the clock, the poller, the sockets and the thread at link time. BeatLoop::run
// executes on the main thread, and the steps are taken while it waits. Packets travel only by UDP.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <list>
#include <string>
#include <utility>
#include <vector>

#include "heartbeat/beat_loop.hpp"
#include "heartbeat/presence_layout.hpp"
#include "test/hand_loop.hpp"

namespace hotpair::heartbeat {
namespace {

constexpr std::uint64_t kSelf = 1;
constexpr BeatKeys kKeys{SipKey{1, 2}, SipKey{3, 4}};

template <typename Value = std::uint64_t>
Value next() {
  Value value{};
  CHECK(std::cin >> value);
  return value;
}

Nanos next_span() { return {static_cast<std::int64_t>(next<double>() * 1e6)}; }

Timing next_timing() { return {next_span(), next_span(), next_span()}; }

Presence next_presence() {
  Presence bytes{};
  bytes[presence::kRole] = static_cast<std::uint8_t>(next());
  for (const std::size_t at : {presence::kEpoch, presence::kRenounced, presence::kAskRenounce}) {
    store_little<std::uint64_t>(&bytes[at], next());
  }
  return bytes;
}

void show(const char* name, auto value) {
  std::printf("\"%s\":%.17g,", name, static_cast<double>(value));
}

void show_time(const char* name, auto nanos) { show(name, static_cast<double>(nanos) / 1e6); }

// The heartbeat in one process. Each `open` step moves it to a new one.
struct Place {
  Place(BootInstant now, const Timing& timing) : words(now), gate(words.gate, timing.gate_span()) {}

  PairWords words;
  Gate gate;
  std::unique_ptr<BeatPair> pair;
};

struct World {
  Instant now;
  // The end of the current `wait` step.
  Instant until;
  test::HandLoop event_loop{&now};
  TimingRequest timing_request;
  std::unique_ptr<BeatLoop> loop;
  Thread::Body run = nullptr;
  std::list<Place> places;

  bool is_woken = false;
  bool is_stopped = false;
  bool is_refusing = false;
  bool has_udp_refusal = false;
  void* udp_token = nullptr;
  std::list<PacketBytes> inbox;
  // Indexed by sequence number.
  std::vector<std::int64_t> sent_at{0};
  // The newest packet that is not a probe, now and after each step.
  Beat said;
  std::vector<Beat> said_after;
  // When the last scheduled heartbeat left.
  Instant ticked_at;
  bool is_superseded = false;
  // The thread has planned a wake-up in the past, which it then takes for its own lateness.
  std::uint64_t collected = 0;

  void post(Commands commands) { loop->post(*places.back().pair, commands); }
  void open();
  void hear();
  void step(const std::string& name);
  void report();
};

World& world() {
  static World instance;
  return instance;
}

void World::open() {
  if (!places.empty()) post(command::kDetach);
  PairConfig config;
  config.incarnation = kSelf;
  config.keys = kKeys;
  config.timing = next_timing();
  config.known = next();
  config.first_seq = sent_at.size() - 1;
  config.kills_hung = true;
  config.links.push_back({});
  config.event_loop = event_loop.watch();
  config.timing_request = &timing_request;
  Place& place = places.emplace_back(boot_now(), config.timing);
  place.pair = BeatPair::open(config, place.words, now).value();
  place.pair->superseded = {[](void*) noexcept { world().is_superseded = true; }, nullptr};
  post(command::kAttach);
}

void World::hear() {
  Beat beat;
  beat.sender = 1;
  beat.incarnation = next();
  beat.seq = next();
  const std::uint64_t echo_of = next();
  const std::size_t echo_step = next();
  CHECK(echo_step < said_after.size());
  // A negative hold time yields no round-trip sample, which would shift the probes.
  beat.echo = {echo_of, said_after[echo_step].seq, said_after[echo_step].sent_at, -1};
  beat.vouch_age_ms = next<std::uint32_t>();
  if (next<bool>()) beat.flags |= flag::kBusy;
  if (next<bool>()) beat.flags |= flag::kGone;
  beat.presence = next_presence();
  encode(beat, kKeys, inbox.emplace_back());
}

void World::step(const std::string& name) {
  is_refusing = name == "refuse" || name == "reject";
  if (name == "open") return open();
  if (name == "hear") return hear();
  if (is_refusing) return post(command::kProbe);
  if (name == "resume") return event_loop.go_on();
  if (name == "crash") return post(command::kCrash);
  if (name == "die") return post(command::kGone);
  if (name == "wait") {
    until = now + next_span();
  } else if (name == "stall") {
    // Within an older turn, Vouch would also discount a pause that came before the stall.
    event_loop.turn();
    event_loop.stand();
  } else if (name == "stop" || name == "wake") {
    is_stopped = name == "stop";
  } else if (name == "retime") {
    timing_request.write(next_timing());
    post(command::kRetime);
  } else if (name == "announce") {
    places.back().words.announced.write(next_presence());
    post(command::kAnnounce);
  } else if (name == "block") {
    places.back().words.block_until.store((now + next_span()).nanos);
  } else if (name == "arm") {
    places.back().gate.arm(next());
  } else if (name == "disarm") {
    collected = places.back().gate.disarm();
  } else if (name == "openGate") {
    places.back().gate.open();
  } else {
    CHECK(name == "closeGate");
    places.back().gate.shut();
  }
}

void World::report() {
  Place& place = places.back();
  BoardView view{};
  CHECK(place.words.board.view.try_read(view));
  std::printf("{");
  show("suspicion", view.suspicion);
  show("verdict", view.verdict);
  show_time("verdictAtMs", view.verdict_at);
  show("peer", view.peer_incarnation);
  show("peerEpoch", presence::word(view.peer_presence, presence::kEpoch));
  show("isPeerBusy", view.is_peer_busy);
  show_time("heardAtMs", view.heard_at);
  show_time("answeredSentAtMs", sent_at[view.answered_seq]);
  show("stallCount", view.stall_count);
  show("isGateOpen", place.gate.is_open(boot_now()));
  show("gateLapses", view.gate_lapses);
  show("steppedDownEpoch", view.renounced_natively);
  show("collectedEpoch", collected);
  show("isSuperseded", is_superseded);
  show_time("nowMs", now.nanos);
  show_time("tickedAtMs", ticked_at.nanos);
  show_time("saidAtMs", said.sent_at);
  show("saidAnswer", said.kind == BeatKind::kAnswer);
  show("saidStallMs", said.vouch_age_ms);
  show("saidBusy", (said.flags & flag::kBusy) != 0);
  show("saidGone", (said.flags & flag::kGone) != 0);
  show("saidSteppedDown", presence::word(said.presence, presence::kRenounced));
  show("saidEchoOf", said.echo.incarnation);
  show("saidEchoSeq", said.echo.seq);
  std::printf("\"isNotified\":%u}\n", place.words.has_news.exchange(0));
  said_after.push_back(said);
}

}  // namespace

struct Poller::Inside {};
Result<std::unique_ptr<Poller>> Poller::open() { return std::make_unique<Poller>(nullptr); }
Poller::Poller(std::unique_ptr<Inside> inside) noexcept : inside_(std::move(inside)) {}
Poller::~Poller() = default;
void Poller::change(int, void*, Interest) noexcept {}
void Poller::remove(int) noexcept {}
void Poller::wake() noexcept { world().is_woken = true; }

bool Poller::add(int, void* token, Interest) noexcept {
  if (static_cast<Watched*>(token)->part == Watched::Part::kUdp) world().udp_token = token;
  return true;
}

std::span<void*> Poller::wait(Instant deadline, Batch& batch) noexcept {
  World& w = world();
  CHECK(deadline >= w.now);
  for (std::string name;; w.step(name)) {
    const bool is_ready = !w.inbox.empty() || w.has_udp_refusal;
    if (!w.is_stopped && (std::exchange(w.is_woken, false) || is_ready)) {
      batch[0] = w.udp_token;
      return std::span(batch).first(is_ready ? 1 : 0);
    }
    if (!w.is_stopped && deadline <= w.until) {
      w.now = std::max(w.now, deadline);
      return {};
    }
    w.now = w.until;
    if (!w.places.empty()) w.report();
    if (std::cin >> name) continue;
    std::_Exit(std::fflush(stdout));
  }
}

IoResult receive_from(const UniqueFd&, std::span<std::uint8_t> into, Address&) noexcept {
  if (world().inbox.empty()) return {Io::kAgain};
  std::ranges::copy(world().inbox.front(), into.begin());
  world().inbox.pop_front();
  return {Io::kDone, kPacketBytes};
}

void send_to(const UniqueFd&, std::span<const std::uint8_t> bytes, const Address&) noexcept {
  World& w = world();
  Beat beat;
  CHECK(decode(bytes, 0, kKeys, beat) == Decoded::kOk && beat.seq == w.sent_at.size());
  w.sent_at.push_back(beat.sent_at);
  if (beat.kind != BeatKind::kProbe) w.said = beat;
  if ((beat.flags & flag::kRegular) != 0) w.ticked_at = w.now;
  w.has_udp_refusal = w.is_refusing;
}

bool take_udp_refusal(const UniqueFd&, const Address&) noexcept {
  return std::exchange(world().has_udp_refusal, false);
}

ConnectResult begin_connect(const Address&, const Address&) noexcept {
  return {world().is_refusing ? Io::kRefused : Io::kFailed, {}};
}

// Link sends nothing to a host of zeros.
Origin origin_of(const Address&) noexcept { return {.family = 4, .port = 1, .host = {1}}; }
bool is_same_host(const Address&, const Address&) noexcept { return true; }
bool is_sound(const Address&) noexcept { return true; }
Result<UniqueFd> open_udp(const Address&) { return UniqueFd{}; }
Result<UniqueFd> open_listener(const Address&) { return UniqueFd{}; }
Io accept_one(const UniqueFd&, UniqueFd&, Address&) noexcept { return Io::kAgain; }
Io finish_connect(const UniqueFd&) noexcept { return Io::kFailed; }
void set_user_timeout(const UniqueFd&, std::uint32_t) noexcept {}
void set_keepalive(const UniqueFd&, int) noexcept {}
IoResult read_some(const UniqueFd&, std::span<std::uint8_t>) noexcept { return {Io::kFailed}; }
IoResult write_some(const UniqueFd&, std::span<const std::uint8_t>) noexcept {
  return {Io::kFailed};
}

}  // namespace hotpair::heartbeat

namespace hotpair {

Instant monotonic_now() noexcept { return heartbeat::world().now; }
BootInstant boot_now() noexcept { return {monotonic_now().nanos}; }
Nanos thread_cpu_time() noexcept { return {}; }
bool set_realtime(bool) noexcept { return false; }

Result<Thread> Thread::start(const char*, Body body, void*) {
  heartbeat::world().run = body;
  return Thread(0);
}
Thread::Thread(Thread&& other) noexcept
    : handle_(other.handle_), is_running_(std::exchange(other.is_running_, false)) {}
Thread::~Thread() { CHECK(!is_running_); }
void Thread::join() noexcept {}

}  // namespace hotpair

int main() {
  using namespace hotpair::heartbeat;
  // HandLoop takes time 0 for a loop that runs. The model's clock starts at the same time.
  world().now = world().until = hotpair::Instant{} + hotpair::Nanos::millis(1'000);
  world().event_loop.turn();
  const auto ring = [](void*) noexcept {
    if (!world().event_loop.stands()) world().event_loop.turn();
  };
  world().loop = BeatLoop::start({ring, nullptr}).value();
  world().run(world().loop.get());
}
