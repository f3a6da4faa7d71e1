// The sentinel connection of a link, which tells a rejecting firewall from a dead process.
//
// Both refuse connects and reset the heartbeat connection. But a firewall only answers packets,
// whereas the kernel closes every socket of a dead process unasked. The sentinel carries one packet
// and then stays idle, so it ends only in the second case. While it is open, refusals do not count
// as `process-gone`, and the peer gets the whole window.
//
// That packet is an answer, which opens no other connection. A 0.1.0 peer closes the sentinel after
// a second and never dials one; without a sentinel, refusals count at once.
#include "heartbeat/beat_pair.hpp"

namespace hotpair::heartbeat {
namespace {

// Keeps NAT and connection-tracking entries alive, and clears a sentinel whose other end vanished.
// A firewall can reset a keepalive too, so this must be long compared with a usual window.
constexpr int kKeepaliveSeconds = 60;

}  // namespace

void BeatPair::dial_sentinel(Link& link, Instant now) const noexcept {
  const Stream* beat = link.beat();
  if (!config_.dials || beat == nullptr || now < link.sentinel_at) return;
  if (link.find(Role::kSentinel) != nullptr) return;
  link.sentinel_at = now + kLongestRedial;
  Stream* stream = link.connect(Role::kSentinel, now).stream;
  if (stream != nullptr) set_keepalive(stream->fd, kKeepaliveSeconds);
}

void BeatPair::announce_sentinel(Link& link, Stream& stream, Instant now) noexcept {
  PacketBytes packet;
  encode(compose(BeatKind::kAnswer, link.index(), now), sending_keys(view_.peer_key), packet);
  link.write(stream, packet);
}

void BeatPair::accept_sentinel(const Beat& beat, const Source& source) noexcept {
  Stream* stream = source.stream;
  if (stream == nullptr || stream->role != Role::kArriving) return;
  if (!stream->is_proved || beat.kind != BeatKind::kAnswer) return;
  close_sentinel(source.link);
  stream->role = Role::kSentinel;
  set_keepalive(stream->fd, kKeepaliveSeconds);
}

void BeatPair::close_sentinel(Link& link) noexcept {
  if (Stream* stream = link.find(Role::kSentinel); stream != nullptr) link.close(*stream);
  link.sentinel_at = {};
}

bool BeatPair::has_sentinel() noexcept {
  for (Link& link : links_) {
    const Stream* stream = link.find(Role::kSentinel);
    if (stream != nullptr && !stream->is_connecting) return true;
  }
  return false;
}

}  // namespace hotpair::heartbeat
