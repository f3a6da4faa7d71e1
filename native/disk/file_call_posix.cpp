// The system calls behind file_call.hpp.
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <string_view>

#include "disk/file_call.hpp"

namespace hotpair::disk {
namespace {

// Below IOV_MAX on every system.
constexpr std::size_t kPartsPerWrite = 256;
constexpr mode_t kFileMode = 0600;

#if defined(O_PATH)
constexpr int kStatFlags = O_PATH;
#else
constexpr int kStatFlags = O_RDONLY | O_NONBLOCK;
#endif

int error_of(int result) noexcept { return result < 0 ? errno : 0; }

// By its number, because older C libraries lack the function.
std::int64_t birth_ns_of([[maybe_unused]] int fd) noexcept {
#if defined(STATX_BTIME) && defined(SYS_statx)
  constexpr std::uint64_t kNsPerSecond = 1'000'000'000;
  struct statx raw{};
  const bool is_known = ::syscall(SYS_statx, fd, "", AT_EMPTY_PATH, STATX_BTIME, &raw) == 0 &&
                        (raw.stx_mask & STATX_BTIME) != 0;
  const auto seconds = static_cast<std::uint64_t>(raw.stx_btime.tv_sec);
  if (is_known) return static_cast<std::int64_t>((seconds * kNsPerSecond) + raw.stx_btime.tv_nsec);
#endif
  return 0;
}

int open_file(FileCall& call, int flags, UniqueFd& fd) noexcept {
  fd.reset(::open(call.path.c_str(), flags | O_CLOEXEC, kFileMode));
  if (!fd.is_open()) return errno;
  call.birth_ns = birth_ns_of(fd.get());
  return file_facts(fd, call.facts);
}

// A nearly full disk accepts a partial write, and reports the error only on the next one.
int write_all(FileCall& call) noexcept {
  std::erase_if(call.parts, [](auto part) { return part.empty(); });
  std::span rest(call.parts);
  while (!rest.empty()) {
    std::array<iovec, kPartsPerWrite> vectors{};
    const std::size_t count = std::min(rest.size(), vectors.size());
    std::ranges::transform(rest.first(count), vectors.begin(),
                           [](auto part) { return iovec{part.data(), part.size()}; });
    const ssize_t written = ::writev(call.fd, vectors.data(), static_cast<int>(count));
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return written < 0 ? errno : EIO;
    auto left = static_cast<std::size_t>(written);
    for (; !rest.empty() && rest.front().size() <= left; rest = rest.subspan(1)) {
      left -= rest.front().size();
    }
    if (left > 0) rest.front() = rest.front().subspan(left);
  }
  return 0;
}

int write_and_note(FileCall& call) noexcept {
  if (call.parts.empty()) return EINVAL;
  const std::span note = call.parts.back();
  call.parts.pop_back();
  const int error = write_all(call);
  if (error != 0) return error;
  call.result = ::pwrite(static_cast<int>(call.number), note.data(), note.size(), 0);
  return 0;
}

int read_all(FileCall& call) noexcept {
  if (call.parts.size() != 1) return EINVAL;
  for (std::span rest = call.parts.front(); !rest.empty();) {
    const ssize_t count = ::pread(call.fd, rest.data(), rest.size(), call.number + call.result);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return count < 0 ? errno : 0;
    call.result += count;
    rest = rest.subspan(static_cast<std::size_t>(count));
  }
  return 0;
}

int list_folder(FileCall& call) noexcept {
  DIR* folder = ::opendir(call.path.c_str());
  if (folder == nullptr) return errno;
  int error = 0;
  for (;;) {
    errno = 0;
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream.
    const dirent* entry = ::readdir(folder);
    error = errno;
    if (entry == nullptr) break;
    const std::string_view name(static_cast<const char*>(entry->d_name));
    if (name != "." && name != "..") call.names.emplace_back(name);
  }
  static_cast<void>(::closedir(folder));
  return error;
}

int attempt(FileCall& call) noexcept {
  UniqueFd fd;
  switch (call.operation) {
    case Operation::kOpen: {
      const int error = open_file(call, static_cast<int>(call.number), fd);
      if (error == 0) call.result = fd.release();
      return error;
    }
    case Operation::kClose:
      // The descriptor is gone even after EINTR, so this must not be repeated.
      return ::close(call.fd) == 0 || errno == EINTR ? 0 : errno;
    case Operation::kWrite:
      return write_all(call);
    case Operation::kOverwrite:
      return ::lseek(call.fd, 0, SEEK_SET) < 0 ? errno : write_all(call);
    case Operation::kWriteAndNote:
      return write_and_note(call);
    case Operation::kRead:
      return read_all(call);
    case Operation::kSync:
      return error_of(::fsync(call.fd));
    case Operation::kTruncate:
      return error_of(::ftruncate(call.fd, call.number));
    case Operation::kStat:
      return open_file(call, kStatFlags, fd);
    case Operation::kRename:
      return error_of(std::rename(call.path.c_str(), call.target.c_str()));
    case Operation::kRemove:
      return error_of(::unlink(call.path.c_str()));
    case Operation::kList:
      return list_folder(call);
    case Operation::kDropCache:
      // Only advice, so a failure does not matter.
#if defined(POSIX_FADV_DONTNEED)
      ::posix_fadvise(call.fd, 0, 0, POSIX_FADV_DONTNEED);
#endif
      return 0;
  }
  return EINVAL;
}

}  // namespace

void perform(FileCall& call) noexcept {
  call.error = EINTR;
  while (call.error == EINTR) call.error = attempt(call);
}

}  // namespace hotpair::disk
