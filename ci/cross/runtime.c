/* What Rust's library expects of Microsoft's C runtime, and MinGW's lacks. */
int _fltused;
void *type_info_vtable[2];
__asm__(".text\n.globl __chkstk\n__chkstk: jmp ___chkstk_ms\n");

/* A dependency that also builds itself as a DLL needs entry points for that. Nothing loads such a DLL. */
int DllMainCRTStartup(void *module, unsigned long reason, void *reserved) { return 1; }
int WinMain(void *instance, void *previous, char *line, int show) { return 1; }
