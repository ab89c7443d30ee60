/**
 * Gives a cluster its many volumes: clones of one template, each with a row of its own. A compute node in this process
 * commits that row's page through the log alone, because the SQL threads would take most of the time.
 */
import type { ComputeNode } from '../../compute-node/node.ts';
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { assert } from '../../src/base/assert.ts';
import { toPageNumber, toPgIndex } from '../../src/log/lsn.ts';
import { digestWith } from '../../src/log/page-digest.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { headRun } from '../../src/timeline/visibility.ts';
import { inParallel } from '../many-volumes.ts';
import { openComputeNode } from '../ways/embedded.ts';

export const TEMPLATE = 'template';
const PLACEHOLDER = 'tenant-??????';
/** Page 1 is the schema, page 2 has the owner, and page 3 the notes. */
const SCHEMA = `CREATE TABLE owner (name TEXT); CREATE TABLE notes (id INTEGER PRIMARY KEY);
  INSERT INTO owner VALUES ('${PLACEHOLDER}')`;
const PAGES = [1, 2, 3].map(toPageNumber);
const OWNER_PAGE = toPageNumber(2);
const MAKERS = 64;
const PROGRESS_STEP = 500;
const DIGEST_TIMEOUT_MS = 30_000;

export const tenantName = (index: number): string => `tenant-${String(index).padStart(6, '0')}`;

/** What a volume was given: a read point, and the digest of its pages there. */
interface TenantState {
  readonly point: ReadPoint;
  readonly digest: number;
}

export class Population {
  readonly #nodes: readonly ClusterNode[];
  readonly #say: (text: string) => void;
  readonly #states: TenantState[] = [];
  #template: readonly Uint8Array[] | null = null;

  constructor(nodes: readonly ClusterNode[], say: (text: string) => void) {
    this.#nodes = nodes;
    this.#say = say;
  }

  get size(): number {
    return this.#states.length;
  }

  /** Adds volumes until there are `count`. */
  async growTo(count: number): Promise<void> {
    const node = await openComputeNode(this.#nodes, 'population');
    try {
      this.#template ??= await createTemplate(node);
      const pages = this.#template;
      await inParallel(MAKERS, this.size, count, async (index) => {
        this.#states[index] = await addTenant(node, tenantName(index), pages);
        if ((index + 1) % PROGRESS_STEP === 0) this.#say(`${index + 1} of ${count} volumes…`);
      });
    } finally {
      await node.close();
    }
  }

  /** Asks a storage node for every volume's pages, own and inherited. Returns the number that it lacks or has wrong. */
  async countBadCopies({ address }: ClusterNode, clusterId: string): Promise<number> {
    const client = new GrpcStorageNodeClient({ address });
    const range = { clusterId, pg: toPgIndex(0), firstPage: toPageNumber(1), pageCount: PAGES.length };
    let bad = 0;
    try {
      for (const { point, digest } of this.#states) {
        const request = { ...range, ...point, requiredScl: point.lsn };
        const ask = () => client.call('digestPages', request, { timeoutMs: DIGEST_TIMEOUT_MS });
        let reply = await ask();
        // The scrubs of the node's peers may be taking its turns.
        while (reply.refusal?.code === 'OVERLOADED') reply = await ask();
        if (reply.refusal !== null || reply.digest !== digest) bad += 1;
      }
    } finally {
      client.close();
    }
    return bad;
  }
}

/** Returns the template's pages. */
async function createTemplate(node: ComputeNode): Promise<readonly Uint8Array[]> {
  await node.ensureVolume(TEMPLATE);
  const connection = await node.connect(TEMPLATE);
  await connection.runScript(SCHEMA, { consistency: 'strong' });
  await connection.close();
  const { log } = await node.volume(TEMPLATE);
  return (await log.readPages(log.vdl, PAGES)).map(({ data }) => data);
}

async function addTenant(
  node: ComputeNode,
  name: string,
  template: readonly Uint8Array[],
): Promise<TenantState> {
  const body = Buffer.from(template[OWNER_PAGE - 1] as Uint8Array);
  body.write(name, body.indexOf(PLACEHOLDER));
  const digest = template
    .with(OWNER_PAGE - 1, body)
    .reduce((before, data, i) => digestWith(nodeCrc32, before, toPageNumber(i + 1), data), 0);
  await node.timelines.clone({ name: TEMPLATE, pointInTime: null }, name);
  const loan = node.borrowLog(name);
  assert(loan !== null, 'a new clone is closed');
  try {
    const log = await loan.log;
    const { cpl } = log.submit({ changes: [{ page: OWNER_PAGE, kind: 'image', body }] });
    await log.whenDurable(cpl);
    return { point: { volume: log.volume, run: headRun(log.past.manifest.runs).id, lsn: cpl }, digest };
  } finally {
    await loan.end();
  }
}
