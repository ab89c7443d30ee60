/**
 * Detects when an operator replaces files, such as keys or certificates, under a running process. It polls,
 * because file system events miss symlink swaps (Kubernetes) and changes on network file systems.
 */
import { stat } from 'node:fs/promises';

const LOOK_MS = 5_000;

export interface FileWatch {
  stop(): void;
}

/**
 * Calls `onChange` at the first poll after a change, and resumes polling when it has finished. The watch does
 * not keep the process alive.
 */
export function watchFiles(
  paths: readonly string[],
  onChange: () => Promise<void>,
  lookMs: number = LOOK_MS,
): FileWatch {
  let timer: NodeJS.Timeout | null = null;
  let isStopped = false;
  let seen: string | null = null;
  const look = async (): Promise<void> => {
    const now = (await Promise.all(paths.map(stampOf))).join(' ');
    if (seen !== null && now !== seen && !isStopped) await onChange();
    seen = now;
    if (!isStopped) timer = setTimeout(() => void look(), lookMs).unref();
  };
  void look();
  return {
    stop: () => {
      isStopped = true;
      if (timer !== null) clearTimeout(timer);
    },
  };
}

async function stampOf(path: string): Promise<string> {
  try {
    const { ino, mtimeMs, size } = await stat(path);
    return `${ino}:${mtimeMs}:${size}`;
  } catch {
    return 'gone';
  }
}
