// Fuzzes the data link's reader: any bytes, in any pieces, between delegations and revocations.
// Packets come out whole and unchanged, and only consecutive, delegated frames are acknowledged.
#include <utility>

#include "datalink/acknowledger.hpp"
#include "datalink/packet_queue.hpp"
#include "fuzz_input.hpp"

namespace hotpair::fuzz {
namespace {

using datalink::kHeaderBytes;

constexpr datalink::QueueLimits kLimits{100, 300, 64};
constexpr std::uint8_t kEpoch = 5;

class Trial {
 public:
  explicit Trial(Input input)
      : input_(input), queue_(datalink::PacketQueue::open(kLimits).value()) {}

  void run() {
    constexpr std::array kSteps{&Trial::send,     &Trial::receive, &Trial::take,
                                &Trial::delegate, &Trial::revoke,  &Trial::reply};
    while (!input_.is_empty()) (this->*kSteps[input_.below(kSteps.size())])();
  }

 private:
  // A frame, a progress message or a request for the index, perhaps damaged.
  void send() {
    constexpr std::array<std::uint8_t, 3> kTypes{16, 18, 53};
    constexpr std::array<std::size_t, 3> kLengths{34, 23, 13};
    const std::size_t kind = input_.below(3);
    Bytes packet(kHeaderBytes + kLengths[kind] + (input_.flag() ? input_.below(80) : 0));
    packet[0] = static_cast<std::uint8_t>(packet.size() - kHeaderBytes);
    packet[4] = kTypes[kind];
    packet[5] = kEpoch;
    store_little(&packet[11], ++counts_[kind]);
    damage(input_, packet);
    stream_.insert(stream_.end(), packet.begin(), packet.end());
  }

  void receive() {
    if (queue_.is_full() || queue_.fault() != datalink::PacketFault::kNone) return;
    const datalink::Room room = queue_.room();
    const std::size_t count = std::min(stream_.size() - received_, 1 + input_.below(room.size()));
    std::copy_n(stream_.data() + received_, count, room.data());
    received_ += count;
    queue_.add(count);
    thread_.follow(queue_);
  }

  void take() {
    Bytes into(1 + input_.below(256));
    const std::uint8_t* expected = stream_.data() + queue_.taken();
    into.resize(queue_.take(into));
    CHECK(std::equal(into.begin(), into.end(), expected));
    CHECK(last_frame(queue_.taken()) <= last_frame(queue_.complete()));
  }

  void delegate() {
    const std::int64_t last = last_frame(queue_.taken());
    max_frame_ += static_cast<std::int64_t>(input_.below(4));
    const auto room = static_cast<std::int64_t>(input_.byte()) - 1;
    const std::int64_t acked = std::min(last, max_frame_);
    thread_.delegate({kEpoch, last, 0, input_.byte(), 0, acked, 0, max_frame_, room}, queue_);
  }

  void revoke() {
    thread_.revoke();
    CHECK(thread_.take_replies().empty());
  }

  void reply() {
    CHECK(thread_.take_replies().empty() || thread_.is_delegated());
    const datalink::Acknowledged acked = thread_.acked();
    CHECK(acked.position <= queue_.complete());
    CHECK(acked.frame <= max_frame_ && acked.frame <= last_frame(acked.position));
  }

  // The last consecutive frame before `end`, which must lie between packets of a valid length.
  std::int64_t last_frame(std::int64_t end) const {
    std::uint32_t last = 0;
    std::size_t at = 0;
    while (std::cmp_less(at, end)) {
      const auto length = load_little<std::uint32_t>(&stream_[at]);
      CHECK(length > 0 && length <= kLimits.body_bytes);
      const bool is_frame = length >= 30 && stream_[at + 4] == 16 && stream_[at + 5] == kEpoch;
      if (is_frame && load_little<std::uint32_t>(&stream_[at + 11]) == last + 1) ++last;
      at += kHeaderBytes + length;
    }
    CHECK(std::cmp_equal(at, end));
    return last;
  }

  Input input_;
  datalink::PacketQueue queue_;
  datalink::Acknowledger thread_{std::uint64_t{1} << 41};
  Bytes stream_;
  std::size_t received_ = 0;
  std::array<std::uint32_t, 3> counts_{};
  std::int64_t max_frame_ = 0;
};

}  // namespace
}  // namespace hotpair::fuzz

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  hotpair::fuzz::Trial({data, size}).run();
  return 0;
}
