cmake_minimum_required(VERSION 3.18...3.31)
project(hotpair LANGUAGES CXX)

# Development builds only: unit tests, sanitizers, fuzzers, compile_commands.json.
# What users get is built by binding.gyp; both read native/sources.txt, and
# test/agree/build-files.test.ts compares the flags.
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

option(HOTPAIR_FUZZ "the fuzz targets in native/fuzz, which need clang" OFF)
set(HOTPAIR_SANITIZE "" CACHE STRING "-fsanitize= value: address,undefined or thread")

add_compile_options(
  -fno-exceptions -fno-rtti -fvisibility=hidden -fvisibility-inlines-hidden
  -ffunction-sections -fdata-sections
  -Wall -Wextra -Wpedantic -Wconversion -Wshadow -Wimplicit-fallthrough -Werror=switch)
option(HOTPAIR_WERROR "warnings are errors" ON)
if(HOTPAIR_WERROR)
  add_compile_options(-Werror)
endif()
if(HOTPAIR_SANITIZE)
  add_compile_options(-fsanitize=${HOTPAIR_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all -g1 -O1)
  add_link_options(-fsanitize=${HOTPAIR_SANITIZE})
endif()
if(HOTPAIR_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

file(STRINGS native/sources.txt source_lines REGEX "^(core|addon) ")
set(core_sources)
set(addon_sources)
foreach(line IN LISTS source_lines)
  string(REGEX MATCH "^(core|addon) (native/([a-z]+)/[^ ]+) ?(.*)$" _ "${line}")
  list(APPEND ${CMAKE_MATCH_1}_sources ${CMAKE_MATCH_2})
  set(unit ${CMAKE_MATCH_4} ${CMAKE_MATCH_3})
  list(GET unit 0 unit)
  set_source_files_properties(${CMAKE_MATCH_2} PROPERTIES UNITY_GROUP ${unit})
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS native/sources.txt)

find_package(Threads REQUIRED)
add_library(core STATIC ${core_sources})
target_include_directories(core PUBLIC native)
target_link_libraries(core PUBLIC Threads::Threads ${CMAKE_DL_LIBS})

# The ASan build runs for every change, so it compiles the units of binding.gyp and precompiles headers.
# The plain build must still find a missing include, and with TSan g++ 12 would warn falsely about std::string.
set(common_headers <algorithm> <array> <atomic> <memory> <optional> <span> <string> <vector>)
if(HOTPAIR_SANITIZE MATCHES address)
  set_target_properties(core PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  target_precompile_headers(core PRIVATE ${common_headers})
endif()

# The addon and the test programs take longer to optimize than to run.
if(HOTPAIR_SANITIZE MATCHES address AND NOT HOTPAIR_FUZZ)
  add_compile_options(-Og $<$<CXX_COMPILER_ID:GNU>:--param=asan-instrumentation-with-call-threshold=0>)
endif()

if(CMAKE_JS_VERSION)
  # cmake-js brings the headers of Node-API only; libuv's lie beside the Node.js that is installed.
  execute_process(
    COMMAND node -p "require('node:path').resolve(process.execPath, '../../include/node')"
    OUTPUT_VARIABLE node_headers OUTPUT_STRIP_TRAILING_WHITESPACE)
  find_path(uv_headers uv.h HINTS ${node_headers} REQUIRED)
  add_library(${PROJECT_NAME} SHARED ${addon_sources} ${CMAKE_JS_SRC})
  set_target_properties(${PROJECT_NAME} PROPERTIES PREFIX "" SUFFIX ".node")
  target_include_directories(${PROJECT_NAME} SYSTEM PRIVATE ${CMAKE_JS_INC} ${uv_headers})
  target_compile_definitions(${PROJECT_NAME} PRIVATE NAPI_VERSION=8 NAPI_DISABLE_CPP_EXCEPTIONS
    NODE_API_SWALLOW_UNTHROWABLE_EXCEPTIONS)
  target_link_libraries(${PROJECT_NAME} PRIVATE core ${CMAKE_JS_LIB})
  if(HOTPAIR_SANITIZE MATCHES address)
    set_target_properties(${PROJECT_NAME} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  endif()
endif()

# native/test/<name>_test.cpp is one test program each.
enable_testing()
file(GLOB test_sources CONFIGURE_DEPENDS native/test/*_test.cpp)
foreach(source IN LISTS test_sources)
  get_filename_component(name ${source} NAME_WE)
  add_executable(${name} ${source})
  target_link_libraries(${name} PRIVATE core)
  add_test(NAME ${name} COMMAND ${name})
  if(first_test)
    target_precompile_headers(${name} REUSE_FROM ${first_test})
  elseif(HOTPAIR_SANITIZE MATCHES address)
    target_precompile_headers(${name} PRIVATE ${common_headers} <condition_variable>
      <filesystem> <functional> <iostream> <map> <mutex> <random> <thread>)
    set(first_test ${name})
  endif()
endforeach()

# native/fuzz/<name>_fuzz.cpp is one fuzz target each; scripts/fuzz.js runs them.
if(HOTPAIR_FUZZ)
  file(GLOB fuzz_sources CONFIGURE_DEPENDS native/fuzz/*_fuzz.cpp)
  foreach(source IN LISTS fuzz_sources)
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} EXCLUDE_FROM_ALL ${source})
    target_link_libraries(${name} PRIVATE core)
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    list(APPEND fuzz_targets ${name})
  endforeach()
  add_custom_target(fuzz DEPENDS ${fuzz_targets})
endif()
