/* Wine 8 lacks this library. */
#include <windows.h>

#include <ntsecapi.h>

__declspec(dllexport) BOOL ProcessPrng(void *bytes, SIZE_T length) { return RtlGenRandom(bytes, (ULONG)length); }
