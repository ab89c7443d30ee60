/**
 * Finds value files that are missing or shorter than their summaries say: at a start, and during a scrub. Damage
 * within a file fails the values' own checksums, which the core verifies.
 */
import type { KeyRange } from '../../core/api/effects.ts';
import type { TableFiles } from '../leveldb-files/live-tables.ts';
import type { SuspectRanges } from '../leveldb-files/suspect-ranges.ts';
import type { SeparatedStore } from './separated-store.ts';
import { keysOf } from './value-index.ts';

export interface LostValues {
  readonly findings: readonly string[];
  readonly suspectRanges: readonly KeyRange[];
}

/** Records the keys of lost values as suspect. Only then do the summaries accept the loss, which hides it. */
export async function recordLostValues(
  { values }: SeparatedStore,
  record: SuspectRanges,
): Promise<LostValues> {
  const { files, summaries } = values;
  const lost = [...summaries].filter(([file, { sizeBytes }]) => (files.sizes.get(file) ?? 0) < sizeBytes);
  const suspectRanges = lost.map(([, summary]) => keysOf(summary));
  const findings = lost.map(
    ([file]) => `value file ${files.pathOf(file)} is ${files.sizes.has(file) ? 'too short' : 'missing'}`,
  );
  if (lost.length > 0) await record.write([...(await record.read()), ...suspectRanges]);
  for (const [file] of lost) {
    const sizeBytes = files.sizes.get(file);
    if (sizeBytes !== undefined) await values.amend(file, () => ({ sizeBytes }));
  }
  await values.remove(lost.map(([file]) => file).filter((file) => !files.sizes.has(file)));
  return { findings, suspectRanges };
}

/** Adds the stores' value files to the tables that the scrub checks. It also recounts each file's live bytes. */
export function withValueFiles(tables: TableFiles, stores: readonly SeparatedStore[]): TableFiles {
  let listed = new Map<string, { readonly store: SeparatedStore; readonly file: number }>();
  return {
    list: async () => {
      const all = stores.flatMap((store) =>
        [...store.values.summaries].map(([file, { sizeBytes }]) => {
          return { name: store.values.files.pathOf(file), sizeBytes, store, file };
        }),
      );
      listed = new Map(all.map((one) => [one.name, one]));
      return [...(await tables.list()), ...all];
    },
    faultOf: (name) => {
      const found = listed.get(name);
      return found === undefined ? tables.faultOf(name) : faultOf(found.store, found.file);
    },
  };
}

async function faultOf({ values, collector }: SeparatedStore, file: number): Promise<string | null> {
  const expectedBytes = values.summaries.get(file)?.sizeBytes ?? 0;
  const sizeBytes = await values.files.sizeOnDisk(file);
  if (sizeBytes < expectedBytes && values.summaries.has(file)) return `bytes from ${sizeBytes} on`;
  await collector.recount(file);
  return null;
}
