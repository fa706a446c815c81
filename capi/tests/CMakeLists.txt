# Finds the installed library as a user's project would.
cmake_minimum_required(VERSION 3.16)
project(orrery_tests CXX)
find_package(Orrery 0.1 REQUIRED)
add_compile_options(-Wall -Wextra -Wshadow -Wconversion -pedantic -Werror)
# Warnings in the header count too.
set(CMAKE_NO_SYSTEM_FROM_IMPORTED ON)

add_executable(shop ../examples/shop.cpp)
target_link_libraries(shop Orrery::static)
target_compile_features(shop PRIVATE cxx_std_20)

add_executable(wrapper wrapper.cpp)
target_compile_options(wrapper PRIVATE -fsanitize=address)
target_link_libraries(wrapper Orrery::orrery -fsanitize=address)

add_executable(frozen_ec3c169 frozen_ec3c169.cpp)
target_link_libraries(frozen_ec3c169 Orrery::orrery Threads::Threads)
set_target_properties(frozen_ec3c169 PROPERTIES CXX_STANDARD 17)
