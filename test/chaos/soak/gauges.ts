/** Samples the memory, open files and disk space of processes from Linux's /proc, and holds each sample against its bound. */
import { execFile } from 'node:child_process';
import { readdir, readFile, stat } from 'node:fs/promises';

const MIB = 2 ** 20;

export type Figures = Readonly<Record<'MiB of memory' | 'open files' | 'MiB on disk', number>>;

export interface Watched {
  readonly name: string;
  readonly pid: number;
  readonly folder: string;
  readonly bounds: Figures;
}

export class Gauges {
  readonly samples: Record<string, number[]> = {};
  readonly #processes: readonly Watched[];
  readonly #report: (violation: string) => void;

  constructor(processes: readonly Watched[], report: (violation: string) => void) {
    this.#report = report;
    this.#processes = processes;
  }

  /** Returns the new samples as text. */
  async sample(): Promise<string> {
    const texts: string[] = [];
    for (const { name, pid, folder, bounds } of this.#processes) {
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
      const figures: Figures = {
        'MiB of memory': Math.round(Number(/^VmRSS:\s*(\d+)/m.exec(status)?.[1]) / 1_024),
        'open files': descriptors.length,
        'MiB on disk': Math.round((await mebibytesIn(folder)) + deletedBytes / MIB),
      };
      for (const [unit, value] of Object.entries(figures)) {
        const samples = this.samples[`${name}, ${unit}`] ?? [];
        const bound = bounds[unit as keyof Figures];
        if (value > bound && samples.every((earlier) => earlier <= bound))
          this.#report(`${name} has ${value} ${unit}, and its bound is ${bound}`);
        this.samples[`${name}, ${unit}`] = [...samples, value];
      }
      texts.push(
        `${name} ${Object.entries(figures)
          .map(([unit, value]) => `${value} ${unit}`)
          .join(', ')}`,
      );
    }
    return texts.join('; ');
  }

  /** Returns the lines of a table. */
  table(): string[] {
    const row = (name: string, cells: readonly (string | number)[]): string =>
      name.padEnd(28) + cells.map((cell) => String(cell).padStart(8)).join('');
    const rows = this.#processes.flatMap(({ name, bounds }) =>
      Object.entries(bounds).map(([unit, bound]) => {
        const samples = this.samples[`${name}, ${unit}`] ?? [];
        return row(`${name}, ${unit}`, [samples[0] ?? '', samples.at(-1) ?? '', Math.max(...samples), bound]);
      }),
    );
    return [row('', ['first', 'last', 'peak', 'bound']), ...rows];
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
