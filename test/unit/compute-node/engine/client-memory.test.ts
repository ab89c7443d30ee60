import { expect, it } from 'vitest';
import {
  type Changes,
  type ClientMemory,
  type ClientState,
  isSameClient,
  isSameVolume,
  type VolumeMemory,
} from '../../../../compute-node/engine/client-memory.ts';
import { NO_LSN } from '../../../../src/log/lsn.ts';

const changes: Required<Changes> = { last: 0n, total: 0n };
const memory: Required<ClientMemory> = {
  seenLsn: NO_LSN,
  lastInsertRowid: 0n,
  changes,
  writtenRecords: 0,
  busyTimeoutMs: 0,
  foreignKeys: null,
  autoVacuum: null,
  pragmas: null,
};
const client: Required<ClientState> = { connection: 1, memory, hasState: false, lost: null };
const volume: Required<VolumeMemory> = {
  schemaVersion: 0,
  maxBytes: null,
  smallestBytes: 0,
  longReads: null,
  contended: [],
  autoVacuum: null,
};

const variantsOf = <T extends object>(state: T): T[] =>
  Object.keys(state).map((key) => ({ ...state, [key]: 'other' }));

it("notices a change in any field of a client's state", () => {
  const memories = [
    null,
    ...variantsOf(memory),
    ...variantsOf(changes).map((other) => ({ ...memory, changes: other })),
  ];
  const others = [null, ...variantsOf(client), ...memories.map((other) => ({ ...client, memory: other }))];
  expect(others.filter((other) => isSameClient(client, other))).toEqual([]);
  expect(isSameClient(client, structuredClone(client))).toBe(true);
});

it("notices a change in any field of a volume's state", () => {
  expect([null, ...variantsOf(volume)].filter((other) => isSameVolume(volume, other))).toEqual([]);
  expect(isSameVolume(volume, { ...volume })).toBe(true);
});
