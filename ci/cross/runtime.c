/* What Rust's library expects of Microsoft's C runtime, and MinGW's lacks. */
int _fltused;
void *type_info_vtable[2];
__asm__(".text\n.globl __chkstk\n__chkstk: jmp ___chkstk_ms\n");
