/** The register in which a cluster's disks remember their lineage and their footprints (src/backup/lineage.ts). */
import { type LineageValue, lineageId, NO_FOOTPRINT } from '../../../../src/backup/lineage.ts';
import { softCrc32 } from '../../../../src/base/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../../../../src/base/envelope.ts';
import { FieldReader } from '../../../../src/base/field-reader.ts';
import type { VolumeDirectory } from '../../../cluster/io/directory.ts';

const KEY = 'retention/backup-lineage';
const MAX_TEXT_CHARS = 65_536;
const LINEAGE: Format = { what: 'backup lineage', tag: 0x1f, version: 1 };

export async function readLineage({ registers, metadata }: VolumeDirectory): Promise<LineageValue> {
  return decodeLineage((await registers.read(KEY, metadata)).value);
}

/** Returns the id under which the cluster's backups are stored. */
export async function readLineageId(directory: VolumeDirectory): Promise<string> {
  return lineageId(directory.cluster.clusterId, (await readLineage(directory)).number);
}

export async function changeLineage(
  { registers, metadata }: VolumeDirectory,
  change: (current: LineageValue) => LineageValue,
): Promise<LineageValue> {
  const { content } = await registers.change(KEY, metadata, (current) =>
    encodeLineage(change(decodeLineage(current))),
  );
  return decodeLineage(content.value);
}

export function encodeLineage(value: LineageValue): Uint8Array {
  const { number, parent, partedAtMicros, sequence, atMicros, token, earlierTokens, clusterName } = value;
  const tokens = [token, ...earlierTokens].join();
  const fields = [number, parent, partedAtMicros, sequence, atMicros, tokens, clusterName];
  return encodeEnvelope(LINEAGE, fields, softCrc32);
}

export function decodeLineage(bytes: Uint8Array | null): LineageValue {
  if (bytes === null) return NO_FOOTPRINT;
  const fields = new FieldReader(LINEAGE.what, openEnvelope(LINEAGE, bytes, softCrc32));
  const numbers = {
    number: fields.int('number', 0),
    parent: fields.int('parent', 0),
    partedAtMicros: fields.int('time of parting', 0),
    sequence: fields.int('sequence', 0),
    atMicros: fields.int('time', 0),
  };
  const [token = '', ...earlierTokens] = fields.string('tokens', MAX_TEXT_CHARS).split(',');
  const clusterName = fields.string('cluster name', MAX_TEXT_CHARS, 0);
  fields.end();
  return { ...numbers, token, earlierTokens, clusterName };
}
