/** The golden values of the registers that hold usage. */
import {
  decodeInbox,
  decodeLedger,
  encodeInbox,
  encodeLedger,
  packRow,
  unpackRow,
} from '../../compute-node/features/tenants/usage/codec.ts';
import type { UsageRow } from '../../compute-node/features/tenants/usage/steps.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { GoldenCase } from './golden-case.ts';

const ROW: UsageRow = {
  name: 'acme',
  tenantId: '0123456789abcdef' as VolumeId,
  lastUsedAtMs: 1_798_761_600_123,
  purposeMark: 1,
  steps: [
    {
      hour: 499_608,
      hours: 24,
      rowsRead: 2 ** 40,
      rowsWritten: 300,
      statements: 7,
      size: { pages: 9, lsn: 77 },
    },
    { hour: 499_656, hours: 1, rowsRead: 1, rowsWritten: 0, statements: 1, size: null },
  ],
};
const rows = [packRow(ROW)];
const marks = [{ writer: 'writer', sequence: 4, position: 9 }];
const INBOX = { generation: 3, openedHour: 499_656, open: rows, frozen: [], marks };
const LEDGER = { generation: 2, agedHour: 499_657, rows };

export const USAGE_CASES: readonly GoldenCase[] = [
  { name: 'register-usage-inbox', encode: () => encodeInbox(INBOX), decode: decodeInbox, value: INBOX },
  {
    name: 'register-usage-ledger',
    encode: () => encodeLedger(LEDGER),
    decode: (bytes) => ({ ...decodeLedger(bytes), rows: decodeLedger(bytes).rows.map(unpackRow) }),
    value: { ...LEDGER, rows: [ROW] },
  },
];
