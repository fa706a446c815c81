# Defines Orrery::orrery, the shared library, and Orrery::static. Paths are relative to this file, so the prefix can be moved.
if(TARGET Orrery::orrery)
    return()
endif()
include(CMakeFindDependencyMacro)
find_dependency(Threads)
get_filename_component(_orrery_prefix "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)

add_library(Orrery::orrery SHARED IMPORTED)
set_target_properties(Orrery::orrery PROPERTIES
    IMPORTED_LOCATION "${_orrery_prefix}/lib/liborrery${CMAKE_SHARED_LIBRARY_SUFFIX}" IMPORTED_NO_SONAME ON)
add_library(Orrery::static STATIC IMPORTED)
set_target_properties(Orrery::static PROPERTIES
    IMPORTED_LOCATION "${_orrery_prefix}/lib/liborrery.a" INTERFACE_LINK_LIBRARIES "Threads::Threads;m;${CMAKE_DL_LIBS}")
set_target_properties(Orrery::orrery Orrery::static PROPERTIES INTERFACE_INCLUDE_DIRECTORIES "${_orrery_prefix}/include")
if(CMAKE_CXX_COMPILER_LOADED)
    set_target_properties(Orrery::orrery Orrery::static PROPERTIES INTERFACE_COMPILE_FEATURES cxx_std_17)
endif()
unset(_orrery_prefix)
