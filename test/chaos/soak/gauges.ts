/** Samples the memory, open files and disk space of processes from Linux's /proc, and judges their growth. */
import { execFile } from 'node:child_process';
import { readdir, readFile, stat } from 'node:fs/promises';
import { growthOf, TOLERANCE } from './growth.ts';

const MIB = 2 ** 20;
/** The growth in MiB or files that is allowed besides the tolerance, because small figures vary more. */
const SLACK = 16;

export interface Watched {
  readonly name: string;
  readonly pid: number;
  readonly folder: string;
}

export class Gauges {
  readonly samples: Record<string, number[]> = {};
  readonly #processes: readonly Watched[];

  constructor(processes: readonly Watched[]) {
    this.#processes = processes;
  }

  /** Returns the new samples as text. */
  async sample(): Promise<string> {
    const texts: string[] = [];
    for (const { name, pid, folder } of this.#processes) {
      const status = await readFile(`/proc/${pid}/status`, 'utf8');
      const descriptors = await readdir(`/proc/${pid}/fd`);
      const files = await Promise.all(
        descriptors.map((descriptor) => stat(`/proc/${pid}/fd/${descriptor}`).catch(() => null)),
      );
      // A deleted file takes space for as long as it is open.
      const deletedBytes = files.reduce(
        (sum, file) => sum + (file?.isFile() && file.nlink === 0 ? file.blocks * 512 : 0),
        0,
      );
      const figures = {
        'MiB of memory': Math.round(Number(/^VmRSS:\s*(\d+)/m.exec(status)?.[1]) / 1_024),
        'open files': descriptors.length,
        'MiB on disk': Math.round((await mebibytesIn(folder)) + deletedBytes / MIB),
      };
      for (const [unit, value] of Object.entries(figures)) {
        this.samples[`${name}, ${unit}`] ??= [];
        this.samples[`${name}, ${unit}`]?.push(value);
      }
      texts.push(
        `${name} ${Object.entries(figures)
          .map(([unit, value]) => `${value} ${unit}`)
          .join(', ')}`,
      );
    }
    return texts.join('; ');
  }

  /** Returns the lines of a table, and a sentence for each resource that still grows. */
  judge(): { readonly table: readonly string[]; readonly growing: readonly string[] } {
    const row = (name: string, cells: readonly (string | number)[]): string =>
      name.padEnd(28) + cells.map((cell) => String(cell).padStart(8)).join('');
    const table = [row('median of each third', ['first', 'middle', 'last', 'limit', 'peak'])];
    const growing: string[] = [];
    for (const [name, samples] of Object.entries(this.samples)) {
      const { thirds, limit, levelsOff } = growthOf(samples, SLACK);
      table.push(row(name, [...thirds, Math.floor(limit), Math.max(...samples)]));
      if (!levelsOff) growing.push(`${name} does not level off: ${thirds.join(', then ')}`);
    }
    table.push(`The limit is the middle third plus ${TOLERANCE * 100}% plus ${SLACK}.`);
    return { table, growing };
  }
}

/** `du` fails if a file disappears meanwhile, but still prints the sum of the others. */
export function mebibytesIn(folder: string): Promise<number> {
  return new Promise((resolve, reject) => {
    execFile('du', ['-sk', folder], (error, output) =>
      output === '' ? reject(error) : resolve(Number.parseInt(output, 10) / 1_024),
    );
  });
}
