// See poll.hpp.
// The sleep is a poll without entries, which needs neither memory nor descriptors.
#include <errno.h>
#include <poll.h>

#include <algorithm>

#include "base/poll.hpp"

namespace hotpair {

int poll_or_sleep(pollfd* entries, std::size_t count, int millis) noexcept {
  constexpr int kRetryMillis = 10;
  const int ready = ::poll(entries, static_cast<nfds_t>(count), millis);
  if (ready >= 0) return ready;
  if (errno == EINTR) return 0;
  static_cast<void>(::poll(nullptr, 0, millis < 0 ? kRetryMillis : std::min(millis, kRetryMillis)));
  return 0;
}

}  // namespace hotpair
