// Shared ownership within one thread. std::shared_ptr would need a symbol of glibc 2.32.
#pragma once

#include <cstddef>
#include <memory>

namespace hotpair {

template <typename T>
class SharedPtr {
 public:
  // Creates a T, which lives until the last copy is destroyed.
  SharedPtr() : box_(std::make_unique<Box>().release()) {}
  SharedPtr(const SharedPtr& other) noexcept : box_(other.box_) { ++box_->owners; }
  SharedPtr& operator=(const SharedPtr&) = delete;
  ~SharedPtr() {
    if (--box_->owners == 0) std::default_delete<Box>()(box_);
  }

  T& operator*() const noexcept { return box_->value; }
  T* operator->() const noexcept { return &box_->value; }
  bool is_shared() const noexcept { return box_->owners > 1; }

 private:
  struct Box {
    std::size_t owners = 1;
    T value;
  };

  Box* box_;
};

}  // namespace hotpair
