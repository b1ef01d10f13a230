# find_package(quorate) gives the targets quorate::quorate (shared) and quorate::quorate-static.
# Finds its own prefix, so that it can be moved.
get_filename_component(_quorate_prefix "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)

# Not find_library(), which sees no shared library in a project that searches only for static ones.
set(_quorate_shared "")
set(_quorate_static "")
foreach(_quorate_directory "lib/${CMAKE_LIBRARY_ARCHITECTURE}" lib64 lib)
  get_filename_component(_quorate_directory "${_quorate_prefix}/${_quorate_directory}" ABSOLUTE)
  foreach(_quorate_name libquorate.dylib libquorate.so)
    if(EXISTS "${_quorate_directory}/${_quorate_name}")
      set(_quorate_shared "${_quorate_directory}/${_quorate_name}")
    endif()
  endforeach()
  if(EXISTS "${_quorate_directory}/libquorate.a")
    set(_quorate_static "${_quorate_directory}/libquorate.a")
  endif()
endforeach()
if(NOT _quorate_shared AND NOT _quorate_static)
  set(quorate_FOUND FALSE)
  set(quorate_NOT_FOUND_MESSAGE "libquorate is not below ${_quorate_prefix}")
  return()
endif()

if(_quorate_shared AND NOT TARGET quorate::quorate)
  add_library(quorate::quorate SHARED IMPORTED)
  set_target_properties(quorate::quorate PROPERTIES
    IMPORTED_LOCATION "${_quorate_shared}"
    INTERFACE_INCLUDE_DIRECTORIES "${_quorate_prefix}/include")
endif()

if(_quorate_static AND NOT TARGET quorate::quorate-static)
  find_package(Threads REQUIRED)
  add_library(quorate::quorate-static STATIC IMPORTED)
  set_target_properties(quorate::quorate-static PROPERTIES
    IMPORTED_LOCATION "${_quorate_static}"
    INTERFACE_INCLUDE_DIRECTORIES "${_quorate_prefix}/include"
    INTERFACE_LINK_LIBRARIES "Threads::Threads;m;${CMAKE_DL_LIBS}")
endif()
