/** Unpacks the cluster directories that the scripts in test/fixtures made with a released build. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { brotliDecompressSync } from 'node:zlib';

export function unpack(archive: string, folder: string): void {
  const input = brotliDecompressSync(readFileSync(archive));
  const { status, stderr } = spawnSync('tar', ['-x', '-f', '-', '-C', folder], { input });
  if (status !== 0) throw new Error(`tar: ${stderr}`);
}
