/**
 * Reads all committed registers with a key prefix, using one scan of each of the six nodes instead of one
 * read per register.
 *
 * As in a peek, four nodes that hold the same (ballot, version) prove that a value is committed. A register
 * without such proof is read individually, so the result contains only committed values.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { AcceptedRegister } from '../../../src/messages/registers.ts';
import { READ_QUORUM, WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import type { Registers, StorageNodeClients } from './registers.ts';

const CALL_TIMEOUT_MS = 2_000;
const REPLY_BYTES = 512 * 1024;
/** The number of individual register reads that run concurrently. */
const READ_CONCURRENCY = 16;

interface ScanOptions {
  readonly registers: Registers;
  readonly clients: StorageNodeClients;
  readonly clusterId: string;
  readonly members: readonly NodeId[];
}

interface ScanFilter {
  readonly isWanted?: (key: string) => boolean;
  /**
   * If false, registers without proof are omitted instead of read. Reading a manifest individually may depose
   * its writer.
   */
  readonly isDisturbing?: boolean;
}

/**
 * Returns the committed values of the registers on `members`, sorted by key. Rejects with NO_QUORUM if fewer
 * than three nodes respond, because a committed register might then be missed.
 */
export async function scanRegisters(
  options: ScanOptions,
  prefix: string,
  { isWanted = () => true, isDisturbing = true }: ScanFilter = {},
): Promise<ReadonlyMap<string, Uint8Array>> {
  const { members, registers } = options;
  const responses = await Promise.allSettled(members.map((node) => scanNode(options, node, prefix)));
  const lists = responses.flatMap((response) => (response.status === 'fulfilled' ? [response.value] : []));
  if (lists.length < READ_QUORUM) throw tooFew(lists.length, prefix);
  const committed = new Map<string, Uint8Array>();
  const unclear: string[] = [];
  for (const [key, copies] of byKey(lists)) {
    if (!isWanted(key)) continue;
    const value = agreedValue(copies);
    if (value === null) unclear.push(key);
    else committed.set(key, value);
  }
  for (let at = 0; isDisturbing && at < unclear.length; at += READ_CONCURRENCY) {
    const keys = unclear.slice(at, at + READ_CONCURRENCY);
    const contents = await Promise.all(keys.map((key) => registers.read(key, members)));
    for (const [index, { value }] of contents.entries())
      if (value !== null) committed.set(keys[index] as string, value);
  }
  return new Map([...committed].sort(([a], [b]) => (a < b ? -1 : 1)));
}

async function scanNode(
  { clients, clusterId }: ScanOptions,
  node: NodeId,
  prefix: string,
): Promise<readonly AcceptedRegister[]> {
  const client = clients.get(node);
  if (client === undefined) throw new TidemarkError('UNAVAILABLE', `storage node ${node} is not configured`);
  const found: AcceptedRegister[] = [];
  for (;;) {
    const after = found.at(-1)?.key ?? '';
    const request = { clusterId, prefix, after, maxBytes: REPLY_BYTES };
    const reply = await client.call('registerScan', request, { timeoutMs: CALL_TIMEOUT_MS });
    if (reply.refusal !== null)
      throw new TidemarkError(reply.refusal.code, `${node}: ${reply.refusal.message}`);
    found.push(...reply.entries);
    if (reply.done || reply.entries.length === 0) return found;
  }
}

function byKey(lists: readonly (readonly AcceptedRegister[])[]): Map<string, AcceptedRegister[]> {
  const copies = new Map<string, AcceptedRegister[]>();
  for (const entry of lists.flat()) {
    const known = copies.get(entry.key);
    if (known === undefined) copies.set(entry.key, [entry]);
    else known.push(entry);
  }
  return copies;
}

/** Returns the value that four nodes hold under one (ballot, version), or null if there is none. */
function agreedValue(copies: readonly AcceptedRegister[]): Uint8Array | null {
  const counts = new Map<string, number>();
  for (const { ballot, version, value } of copies) {
    const accepted = `${ballot.number}/${ballot.writerId}/${version}`;
    const count = (counts.get(accepted) ?? 0) + 1;
    if (count >= WRITE_QUORUM) return value;
    counts.set(accepted, count);
  }
  return null;
}

function tooFew(responded: number, prefix: string): TidemarkError {
  return new TidemarkError(
    'NO_QUORUM',
    `only ${responded} of the three required storage nodes listed their registers ${prefix}*`,
    {
      nextStep:
        'Start the storage nodes that did not respond, or check the network connection to them, then retry.',
    },
  );
}
