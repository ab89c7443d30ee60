/** Makes a process's writes hang, through a preloaded library. It needs Linux and a C compiler. */
import { execFileSync, spawnSync } from 'node:child_process';
import { join } from 'node:path';

/** Holds each write to a file for as long as a file of the same name with `.hung` appended exists. */
const HANGING_WRITES = `
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pwrite64(int fd, const void *bytes, size_t count, off_t offset) {
  char descriptor[32], marker[4200] = {0};
  snprintf(descriptor, sizeof descriptor, "/proc/self/fd/%d", fd);
  if (readlink(descriptor, marker, 4096) > 0)
    for (strcat(marker, ".hung"); access(marker, F_OK) == 0;) usleep(50000);
  return syscall(SYS_pwrite64, fd, bytes, count, offset);
}
ssize_t pwrite(int, const void *, size_t, off_t) __attribute__((alias("pwrite64")));`;
export const canHang = process.platform === 'linux' && spawnSync('cc', ['--version']).status === 0;

/** Builds the library in `folder`, and returns the variables that load it. */
export function hangingWrites(folder: string): Record<string, string> {
  const library = join(folder, 'hang.so');
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-'], { input: HANGING_WRITES });
  return { LD_PRELOAD: library, UV_USE_IO_URING: '0' };
}
