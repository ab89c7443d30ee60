/**
 * Reads the journal's files at startup. It determines which entries exist, which are still needed, and
 * whether a missing entry had been durable (damage) or not (a torn tail).
 *
 * Only one write is in flight at a time, so an entry proves that all earlier ones were synced. With M as the
 * newest intact entry:
 *   - M + 1 may be torn or absent. It was never known to be durable, so it was never acknowledged. That is
 *     the torn tail.
 *   - A missing entry is damage if it is still needed and lies below M, or below what a hard-state file or
 *     the store knows to be synced. An entry is no longer needed once its `home` operations are in the
 *     store's tables and its `hardState` operations are in both hard-state files.
 *   - An entry that breaks the checksum chain is also damage: a lost write left an older, intact entry.
 *   - M itself may have been in flight when the last process ended or its disk failed, and so may exist only
 *     in the kernel's memory. It must be written again before anything relies on it.
 */
import type { Crc32 } from '../../src/base/crc32.ts';
import type { DurableOp, JournalRecovery } from '../core/api/effects.ts';
import { HARD_STATE_COPIES, type JournalDisk, SECTOR_BYTES } from './journal-disk.ts';
import {
  decodeOps,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  entryIsIntact,
  entrySectors,
  mayBeginEntry,
  readHeader,
} from './journal-entry.ts';
import { decodeHardState, type HardStateFile, isWhole } from './hard-state.ts';
import { HardStateCheckpoints, type HardStateOp } from './hard-state-checkpoints.ts';
import type { JournalFiles } from './hard-state-parts.ts';
import type { LiveEntry } from './journal-ring.ts';
import { decryptHardState, decryptPayload } from './journal-encryption.ts';

type HomeOp = Extract<DurableOp, { kind: 'home' }>;

export interface JournalState {
  readonly recovery: JournalRecovery;
  readonly checkpoints: HardStateCheckpoints;
  /** The current values of the hard-state keys that the newest entry wrote. The next entry repeats them. */
  readonly lastHardStateOps: readonly HardStateOp[];
  readonly lastSequence: number;
  readonly lastChecksum: number;
  readonly storeFlushed: number;
  readonly hardStateThrough: number;
  readonly hardStateGeneration: number;
  /** True if a hard-state file is missing, damaged or older than the other, and must be rewritten soon. */
  readonly hardStateNeedsRepair: boolean;
  /** The newest entry, unless something proves that it was synced. */
  readonly unproven: EntryHeader | null;
  readonly live: readonly LiveEntry[];
  readonly headSector: number;
}

/** Recovers the journal. `rememberedSequence` is the newest entry that the store has seen, or 0. */
export async function recoverJournal(files: JournalFiles, rememberedSequence: number): Promise<JournalState> {
  const { disk, crc32 } = files;
  const findings: string[] = [];
  const ring = disk.isNew ? [] : await scanRing(disk, crc32, findings);
  const hardStateFiles = await readHardStateFiles(files, findings);

  const newest = ring.at(-1);
  const lastFound = newest?.sequence ?? 0;
  const storeFlushed = Math.max(
    ring.reduce((most, entry) => Math.max(most, entry.storeFlushed), 0),
    ...hardStateFiles.map((f) => f.storeFlushed),
  );
  const base = hardStateBase(hardStateFiles);
  const knownSynced = Math.max(
    lastFound - 1,
    storeFlushed,
    rememberedSequence - 1,
    ring.reduce((most, entry) => Math.max(most, entry.knownSynced), 0),
    ...hardStateFiles.map((file) => file.through),
  );
  const firstNeeded = Math.min(storeFlushed, base.through) + 1;
  const needed = ring.filter((entry) => entry.sequence >= firstNeeded);
  const gaps = findGaps(needed, firstNeeded, Math.max(knownSynced, lastFound));
  findings.push(...gaps);

  const decoded: { readonly sequence: number; readonly ops: readonly DurableOp[] }[] = [];
  const reader = new RingReader(disk, findings);
  for (const entry of needed)
    decoded.push({ sequence: entry.sequence, ops: await readOps(files, reader, entry) });
  const recent = mergeHardState(hardStateFiles, base, decoded);
  const checkpoints = new HardStateCheckpoints(files);
  const { values, faults, losses } = await checkpoints.load(recent.changes);
  const hardState = { values, findings: [...recent.findings, ...losses] };
  findings.push(...faults, ...hardState.findings);

  return {
    recovery: {
      hardState: hardState.values,
      entries: decoded
        .filter(({ sequence }) => sequence > storeFlushed)
        .map(({ ops }) => ops.filter((op) => op.kind === 'home'))
        .filter((ops: readonly HomeOp[]) => ops.length > 0),
      damaged: gaps.length > 0 || hardState.findings.length > 0,
      findings,
    },
    checkpoints,
    lastHardStateOps: presentOf(hardState.values, decoded.at(-1)?.ops ?? []),
    lastSequence: Math.max(lastFound, knownSynced),
    lastChecksum: newest?.checksum ?? 0,
    storeFlushed,
    hardStateThrough: base.through,
    hardStateGeneration: Math.max(0, ...hardStateFiles.map((file) => file.generation)),
    hardStateNeedsRepair:
      faults.length > 0 ||
      hardStateFiles.length < 2 ||
      new Set(hardStateFiles.map((f) => f.generation)).size > 1 ||
      !hardStateFiles.every(isWhole),
    unproven: newest !== undefined && newest.sequence > knownSynced ? newest : null,
    live: needed.map((entry) => ({
      sequence: entry.sequence,
      sector: entry.offset / SECTOR_BYTES,
      sectors: entrySectors(entry.payloadBytes),
    })),
    headSector: newest === undefined ? 0 : newest.offset / SECTOR_BYTES + entrySectors(newest.payloadBytes),
  };
}

const SCAN_BYTES = 1024 * 1024;
const NO_BYTES = new Uint8Array(0);

/**
 * Returns every intact entry in sequence order. If two share a sequence, which the journal never writes, the
 * first is used and the second is reported as a finding.
 */
async function scanRing(
  disk: JournalDisk,
  crc32: Crc32,
  findings: string[],
): Promise<readonly EntryHeader[]> {
  const bySequence = new Map<number, EntryHeader>();
  const reader = new RingReader(disk, findings);
  let offset = 0;
  for (;;) {
    offset = reader.skipEmpty(offset);
    if (offset >= disk.ringBytes) break;
    const sector = await reader.read(offset, SECTOR_BYTES);
    const header = sector === null ? null : readHeader(sector, offset, disk.ringBytes);
    const entry =
      header === null ? null : await reader.read(offset, ENTRY_HEADER_BYTES + header.payloadBytes);
    if (header === null || entry === null || !entryIsIntact(entry, header, crc32)) {
      offset += SECTOR_BYTES;
      continue;
    }
    if (bySequence.has(header.sequence))
      findings.push(`journal entry ${header.sequence} is in the ring twice`);
    else bySequence.set(header.sequence, header);
    offset += entrySectors(header.payloadBytes) * SECTOR_BYTES;
  }
  return [...bySequence.values()].sort((a, b) => a.sequence - b.sequence);
}

/**
 * Reads the ring ahead in large pieces into one reused buffer, so a result is valid only until the next call.
 * Unreadable data counts as damaged.
 */
class RingReader {
  readonly #scratch = Buffer.allocUnsafeSlow(SCAN_BYTES);
  readonly #disk: JournalDisk;
  readonly #findings: string[];
  #start = 0;
  #window: Uint8Array = NO_BYTES;
  #view: DataView = new DataView(new ArrayBuffer(0));

  constructor(disk: JournalDisk, findings: string[]) {
    this.#disk = disk;
    this.#findings = findings;
  }

  async read(offset: number, lengthBytes: number): Promise<Uint8Array | null> {
    if (!this.#covers(offset, lengthBytes)) {
      const wanted = Math.min(Math.max(lengthBytes, SCAN_BYTES), this.#disk.ringBytes - offset);
      // A failed read may have overwritten part of the buffer.
      this.#window = NO_BYTES;
      const window = (await this.#tryRead(offset, wanted)) ?? (await this.#tryRead(offset, lengthBytes));
      if (window === null) {
        this.#findings.push(`the journal ring cannot be read at offset ${offset}`);
        return null;
      }
      this.#start = offset;
      this.#window = window;
      this.#view = new DataView(window.buffer, window.byteOffset, window.length);
    }
    const at = offset - this.#start;
    return this.#window.subarray(at, at + lengthBytes);
  }

  /** Returns the offset of the next sector that may begin an entry or has not been read yet. */
  skipEmpty(from: number): number {
    let offset = from;
    while (this.#covers(offset, SECTOR_BYTES) && !mayBeginEntry(this.#view, offset - this.#start)) {
      offset += SECTOR_BYTES;
    }
    return offset;
  }

  #covers(offset: number, lengthBytes: number): boolean {
    return offset >= this.#start && offset + lengthBytes <= this.#start + this.#window.length;
  }

  async #tryRead(offset: number, lengthBytes: number): Promise<Uint8Array | null> {
    try {
      return await this.#disk.readRing(offset, lengthBytes, this.#scratch);
    } catch {
      return null;
    }
  }
}

async function readOps(
  { disk, encryptor }: JournalFiles,
  reader: RingReader,
  entry: EntryHeader,
): Promise<readonly DurableOp[]> {
  const offset = entry.offset + ENTRY_HEADER_BYTES;
  const ahead = await reader.read(offset, entry.payloadBytes);
  // The scan could read this entry, so an error now is the caller's to report.
  const payload = ahead === null ? await disk.readRing(offset, entry.payloadBytes) : Buffer.from(ahead);
  return decodeOps(decryptPayload(payload, encryptor));
}

async function readHardStateFiles(
  { disk, crc32, encryptor }: JournalFiles,
  findings: string[],
): Promise<readonly HardStateFile[]> {
  const files: HardStateFile[] = [];
  for (const copy of HARD_STATE_COPIES) {
    let bytes: Uint8Array | null = null;
    try {
      bytes = await disk.readHardState(copy);
      if (bytes === null) continue;
    } catch {
      findings.push(`${copy} cannot be read`);
      continue;
    }
    const file = decryptHardState(decodeHardState(bytes, crc32), encryptor);
    if (file === null) findings.push(`${copy} is damaged`);
    else files.push(file);
    if (file !== null && !isWhole(file)) {
      findings.push(`${copy} has ${file.damagedKeys.length} damaged and ${file.lostRecords} lost values`);
    }
  }
  return files.sort((a, b) => b.generation - a.generation);
}

interface HardStateBase {
  /** The ring entries above this sequence are needed to rebuild the hard state. */
  readonly through: number;
}

function hardStateBase(files: readonly HardStateFile[]): HardStateBase {
  const [newer, older] = files;
  if (newer === undefined) return { through: 0 };
  if (isWhole(newer) || older === undefined) return { through: newer.through };
  return { through: older.through };
}

interface MergedHardState {
  /** The state apart from what its parts hold. Null stands for a deletion. */
  readonly changes: Map<string, Uint8Array | null>;
  /** Findings about keys whose newest value may be lost. It is empty if the hard state is complete. */
  readonly findings: readonly string[];
}

function mergeHardState(
  files: readonly HardStateFile[],
  base: HardStateBase,
  entries: readonly { readonly sequence: number; readonly ops: readonly DurableOp[] }[],
): MergedHardState {
  const [newer, older] = files;
  const changes = new Map<string, Uint8Array | null>();
  const apply = (from: number, through: number): void => {
    for (const { sequence, ops } of entries) {
      if (sequence <= from || sequence > through) continue;
      for (const op of ops) if (op.kind === 'guard') changes.set(op.key, op.value);
    }
  };
  if (newer !== undefined && !isWhole(newer) && older !== undefined) {
    copyInto(changes, older.values);
    apply(base.through, newer.through);
  }
  if (newer !== undefined) copyInto(changes, newer.values);
  apply(Math.max(base.through, newer?.through ?? 0), Number.POSITIVE_INFINITY);
  return { changes, findings: hardStateFindings(newer, older, changes) };
}

function hardStateFindings(
  newer: HardStateFile | undefined,
  older: HardStateFile | undefined,
  changes: ReadonlyMap<string, unknown>,
): readonly string[] {
  if (newer === undefined || isWhole(newer)) return [];
  const keys = new Set([...newer.damagedKeys, ...(older?.damagedKeys ?? [])]);
  const lost = [...keys].filter((key) => !changes.has(key));
  const findings = lost.map((key) => `the hard state value of ${key} is damaged in every copy`);
  if (newer.lostRecords > 0 && (older === undefined || older.lostRecords > 0)) {
    findings.push(`${newer.lostRecords} hard state values and their keys are lost in every copy`);
  }
  return findings;
}

/**
 * Returns the current values of the keys in `ops`, not the entry's own. A later change that was too large for
 * the ring is only in the hard-state files.
 */
function presentOf(
  values: ReadonlyMap<string, Uint8Array>,
  ops: readonly DurableOp[],
): readonly HardStateOp[] {
  const keys = new Set(ops.flatMap((op) => (op.kind === 'guard' ? [op.key] : [])));
  return [...keys].map((key) => ({ kind: 'guard', key, value: values.get(key) ?? null }));
}

function copyInto(target: Map<string, Uint8Array | null>, source: ReadonlyMap<string, Uint8Array>): void {
  for (const [key, value] of source) target.set(key, value);
}

/** Describes the missing entries and broken chain links among the needed entries. */
function findGaps(needed: readonly EntryHeader[], first: number, last: number): readonly string[] {
  const gaps: string[] = [];
  const missing = (from: number, to: number): void => {
    if (from <= to) gaps.push(`durable journal entries ${from} to ${to} are missing or damaged`);
  };
  let previous: EntryHeader | null = null;
  for (const entry of needed) {
    missing(previous === null ? first : previous.sequence + 1, entry.sequence - 1);
    if (previous?.sequence === entry.sequence - 1 && previous.checksum !== entry.previousChecksum) {
      gaps.push(`journal entry ${entry.sequence} does not follow the previous entry`);
    }
    previous = entry;
  }
  missing(previous === null ? first : previous.sequence + 1, last);
  return gaps;
}
