/** The golden value of the stamp in a database's header, whose other bytes are zeros here. */
import { HEADER_BYTES } from '../../compute-node/engine/database-file/sqlite-header.ts';
import { putStamp, stampOf } from '../../compute-node/engine/database-file/sqlite-stamp.ts';
import type { GoldenCase } from './golden-case.ts';

const VERSION = 3_055_000;

function stampedHeader(): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  putStamp(header, VERSION);
  return header;
}

export const STAMP_CASES: readonly GoldenCase[] = [
  { name: 'header-stamp', encode: stampedHeader, decode: stampOf, value: VERSION },
];
