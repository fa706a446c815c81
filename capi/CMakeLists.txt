# Installs the library that Cargo has built, with its headers and the files for find_package and pkg-config.
cmake_minimum_required(VERSION 3.16)
file(STRINGS ../Cargo.toml VERSION REGEX "^version = " LIMIT_COUNT 1)
string(REGEX MATCH "[0-9.]+" VERSION "${VERSION}")
project(Orrery VERSION ${VERSION} LANGUAGES C)
set(ORRERY_BUILD "${PROJECT_SOURCE_DIR}/../target/dist" CACHE PATH "Where Cargo has put liborrery")

include(CMakePackageConfigHelpers)
write_basic_package_version_file(OrreryConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
set(PREFIX "${CMAKE_INSTALL_PREFIX}")
configure_file(orrery.pc.in orrery.pc @ONLY)

install(DIRECTORY include DESTINATION .)
install(FILES "${ORRERY_BUILD}/liborrery${CMAKE_SHARED_LIBRARY_SUFFIX}" "${ORRERY_BUILD}/liborrery.a" DESTINATION lib)
install(FILES cmake/OrreryConfig.cmake "${PROJECT_BINARY_DIR}/OrreryConfigVersion.cmake" DESTINATION lib/cmake/Orrery)
install(FILES "${PROJECT_BINARY_DIR}/orrery.pc" DESTINATION lib/pkgconfig)
