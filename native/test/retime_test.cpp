// Changing the timing of a running pair, on a manual clock.
#include <cstdint>

#include "hand_pair.hpp"
#include "harness.hpp"

using namespace hotpair;
using namespace hotpair::heartbeat;
using namespace hotpair::test;

namespace {

constexpr Timing timing_of(std::int64_t interval, std::int64_t window, std::int64_t hang_after) {
  return {.interval = Nanos::millis(interval),
          .window = Nanos::millis(window),
          .hang_after = Nanos::millis(hang_after)};
}

// What a HandPair starts with.
constexpr Timing kInitial = timing_of(100, 1000, 500);
constexpr Timing kFast = timing_of(20, 100, 100);
constexpr Timing kSlow = timing_of(1000, 5000, 5000);

Verdict verdict_of(const HandPair& hand) { return static_cast<Verdict>(hand.view().verdict); }

void hear_stall(HandPair& hand, std::uint32_t millis) {
  hand.hear(said_by(kStandby, kEpoch), millis);
}

}  // namespace

TEST(a_change_sends_a_heartbeat_at_once_and_keeps_gate_and_arming) {
  HandPair hand;
  hand.announce(said_by(presence::kPrimary, kEpoch));
  hand.gate().open();
  hand.gate().arm(kEpoch);
  for (const Timing& timing : {kSlow, kFast, kSlow}) {
    hand.pass(7);
    static_cast<void>(hand.said());
    hand.retime(timing);
    EXPECT_EQ(hand.said(), 1U);
    EXPECT((hand.last().flags & flag::kRegular) == 0);
    EXPECT(hand.gate().is_open(hand.boot() + (timing.gate_span() - Nanos{1})));
    EXPECT(!hand.gate().is_open(hand.boot() + timing.gate_span()));
    hand.pass(6 * timing.interval.count / 1'000'000);
    EXPECT_EQ(hand.said(), 6U);
  }
  EXPECT_EQ(hand.view().gate_lapses, 0U);
  EXPECT_EQ(hand.view().stall_count, 0U);
  EXPECT_EQ(hand.gate().armed().epoch(), kEpoch);
}

TEST(the_servers_view_opens_the_gate_with_the_current_span) {
  HandPair hand;
  for (const Timing& timing : {kFast, kSlow}) {
    hand.gate().shut();
    hand.retime(timing);
    EXPECT(!hand.gate().is_open(hand.boot()));
    hand.gate().open();
    EXPECT(hand.gate().is_open(hand.boot() + (timing.gate_span() - Nanos{1})));
    EXPECT(!hand.gate().is_open(hand.boot() + timing.gate_span()));
  }
}

TEST(nothing_is_sent_before_the_first_announcement) {
  HandPair hand;
  hand.retime(kFast);
  hand.pass(100);
  EXPECT_EQ(hand.said(), 0U);
  hand.announce(said_by(kStandby, kEpoch));
  hand.pass(100);
  EXPECT_EQ(hand.said(), 6U);
}

TEST(current_and_invalid_values_change_nothing) {
  HandPair hand;
  hand.announce(said_by(kStandby, kEpoch));
  static_cast<void>(hand.said());
  hand.retime(kInitial);
  hand.retime(timing_of(0, 0, 0));
  hand.retime(timing_of(100, 299, 500));
  hand.retime({.interval = Nanos{INT64_MAX}, .window = Nanos{INT64_MIN}});
  EXPECT_EQ(hand.said(), 0U);
  EXPECT(hand.pair().config().timing == kInitial);
}

TEST(silence_gets_a_whole_shorter_window_but_no_more_than_the_previous_one) {
  struct Case {
    Timing timing;
    std::int64_t silent_for;
    std::int64_t verdict_after;
  };
  for (const Case& each : {Case{.timing = kFast, .silent_for = 600, .verdict_after = 100},
                           Case{.timing = kFast, .silent_for = 970, .verdict_after = 30},
                           Case{.timing = kSlow, .silent_for = 600, .verdict_after = 4400}}) {
    Suspicion suspicion(kInitial);
    suspicion.adopt(Instant{});
    const Instant changed = Instant{} + Nanos::millis(each.silent_for);
    suspicion.retime(changed, each.timing);
    suspicion.judge(changed + Nanos::millis(each.verdict_after - 1), false);
    EXPECT(suspicion.verdict() == Verdict::kNone);
    suspicion.judge(changed + Nanos::millis(each.verdict_after), false);
    EXPECT(suspicion.verdict() == Verdict::kUnreachable);
  }
}

TEST(a_silent_peer_is_unreachable_after_the_new_window) {
  HandPair hand;
  begin_as_primary(hand);
  hand.pass(120);
  hand.retime(kFast);
  hand.pass(99);
  EXPECT(verdict_of(hand) == Verdict::kNone);
  hand.pass(1);
  EXPECT(verdict_of(hand) == Verdict::kUnreachable);
}

TEST(an_idle_loop_does_not_hang_by_a_lower_limit) {
  HandPair hand;
  hand.retime(kSlow);
  hand.pass(1200);
  hand.retime(kFast);
  hand.pass(500, [&] { EXPECT(!hand.pair().vouch().is_hung()); });
}

TEST(a_busy_loop_hangs_one_new_limit_after_the_change) {
  HandPair hand;
  hand.event_loop.stand();
  hand.pass(300);
  hand.retime(timing_of(30, 100, 100));
  hand.pass(99);
  EXPECT(!hand.pair().vouch().is_hung());
  hand.pass(1);
  EXPECT(hand.pair().vouch().is_hung());
}

TEST(a_busy_peer_hangs_one_new_limit_after_the_change) {
  HandPair hand;
  begin_as_primary(hand);
  hand.retime(timing_of(100, 1000, 100));
  hand.pass(99);
  hear_stall(hand, 399);
  EXPECT(verdict_of(hand) == Verdict::kNone);
  hand.pass(1);
  hear_stall(hand, 400);
  EXPECT(verdict_of(hand) == Verdict::kHung);
  hand.retime(kSlow);
  hand.pass(1);
  hear_stall(hand, 4999);
  EXPECT(verdict_of(hand) == Verdict::kNone);
}

TEST(a_lower_limit_does_not_revoke_a_hang) {
  HandPair hand;
  begin_as_primary(hand);
  hand.retime(kFast);
  hand.pass(1);
  hear_stall(hand, 500);
  EXPECT(verdict_of(hand) == Verdict::kHung);
}

TEST_MAIN()
