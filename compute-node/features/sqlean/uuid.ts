/**
 * The module `uuid`, after RFC 9562. Random bits and the time come from SQLite, so a replayed statement gets the same
 * values again (replay/statement-inputs.ts).
 */
import { VALUE } from '../../engine/worker/sqlite/sql-values.ts';
import { type Call, type Definition, NULL_RESULT, scalar } from './call.ts';

const UUID_BYTES = 16;
const TIME_BYTES = 6;
const VERSION_AT = 6;
const VARIANT_AT = 8;
const UUID_TEXT = /^\{?((?:-?[\da-f]{2}){16})\}?$/i;

export const UUID: readonly Definition[] = [
  { names: 'uuid4 gen_random_uuid uuid', counts: [0], isRandom: true, run: (call) => format(draw(call, 4)) },
  { names: 'uuid7', counts: [0, 1], isRandom: true, run: timeOrdered },
  scalar('uuid7_timestamp_ms', [1], (call) => {
    const uuid = parse(call);
    return uuid.readUInt8(VERSION_AT) >> 4 === 7 ? BigInt(uuid.readUIntBE(0, TIME_BYTES)) : null;
  }),
  scalar('uuid_str', [1], (call) => format(parse(call))),
  scalar('uuid_blob', [1], parse),
];

function draw({ caller: { lib } }: Call, version: number): Buffer {
  lib.c.sqlite3_randomness(UUID_BYTES, lib.out);
  const uuid = Buffer.from(lib.bytes(lib.out, UUID_BYTES));
  uuid[VERSION_AT] = (version << 4) | (uuid.readUInt8(VERSION_AT) & 0x0f);
  uuid[VARIANT_AT] = 0x80 | (uuid.readUInt8(VARIANT_AT) & 0x3f);
  return uuid;
}

/** The optional argument is a Unix time in seconds. Unlike in SQLean, it may be a REAL, as JavaScript's numbers are. */
function timeOrdered(call: Call): string | null {
  const { builtIns, lib } = call.caller;
  const type = call.count === 0 ? VALUE.FLOAT : lib.c.sqlite3_value_numeric_type(call.value(0));
  if (type !== VALUE.INTEGER && type !== VALUE.FLOAT) return null;
  const seconds =
    call.count === 0
      ? builtIns.evaluate("unixepoch('subsec')", [])
      : lib.c.sqlite3_value_double(call.value(0));
  const timeMs = Math.round(Number(seconds) * 1_000);
  if (timeMs < 0 || timeMs >= 2 ** (8 * TIME_BYTES)) return null;
  const uuid = draw(call, 7);
  uuid.writeUIntBE(timeMs, 0, TIME_BYTES);
  return format(uuid);
}

function format(uuid: Buffer): string {
  return uuid.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

function parse(call: Call): Buffer {
  const uuid =
    call.type(0) === VALUE.BLOB
      ? Buffer.from(call.bytes(0), 'latin1')
      : Buffer.from(UUID_TEXT.exec(call.text(0))?.[1]?.replaceAll('-', '') ?? '', 'hex');
  if (uuid.length !== UUID_BYTES) throw NULL_RESULT;
  return uuid;
}
