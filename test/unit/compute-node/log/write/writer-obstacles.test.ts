import { describe, expect, it } from 'vitest';
import { NodeLink } from '../../../../../compute-node/log/write/writer-lane.ts';
import { quorumObstacle, freeSpaceObstacle } from '../../../../../compute-node/log/write/writer-obstacles.ts';
import { GIB, MIB } from '../../../../../src/base/limits.ts';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import type { DiskSpace } from '../../../../../src/messages/status.ts';

const space = (path: string, freeMib: number, totalBytes = 100 * GIB): DiskSpace => ({
  path,
  freeBytes: freeMib * MIB,
  totalBytes,
  neededBytes: 384 * MIB,
});
const shortagesOf = (spaces: Readonly<Record<string, DiskSpace>>) =>
  new Map(Object.entries(spaces).map(([node, output]) => [node as NodeId, output]));

describe('the reported obstacle to writes', () => {
  it('is the disk of each machine, by its path, with what is left and what is needed', () => {
    const shortages = shortagesOf({
      'az2-a': space('/srv/tidemark', 20, 50 * GIB),
      'az1-b': space('/data', 10),
      'az1-a': space('/data', 12),
    });
    expect(freeSpaceObstacle(shortages, true)).toMatchObject({
      code: 'DISK_FULL',
      why:
        'az2-a has 20.0 MiB left on the disk of /srv/tidemark, but 384.0 MiB are required; ' +
        'az1-a and az1-b have 10.0 MiB left on the disk of /data, but 384.0 MiB are required',
    });
  });

  it('is one disk where all nodes of a machine share it', () => {
    const six = ['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b'];
    const shortages = shortagesOf(
      Object.fromEntries(six.map((node) => [node, space(`/srv/nodes/${node}`, 9)])),
    );
    expect(freeSpaceObstacle(shortages, true).why).toBe(
      'az1-a, az1-b, az2-a, az2-b, az3-a and az3-b have 9.0 MiB left on the disk of /srv/nodes, but 384.0 MiB are required',
    );
  });

  it('lists the unreachable nodes and those that refuse, with the reason', () => {
    const links = ['az1-a', 'az1-b', 'az2-a', 'az2-b'].map((node) => new NodeLink(node as NodeId));
    const [down, , refusing, short] = links as [NodeLink, NodeLink, NodeLink, NodeLink];
    for (const link of links) link.isUp = link !== down;
    expect(quorumObstacle(links.slice(1), new Map())).toBeNull();
    refusing.refusal = { code: 'QUARANTINED', message: 'it waits for its peers', promised: null };
    short.refusal = { code: 'DISK_FULL', message: 'said better by its heartbeats', promised: null };
    expect(quorumObstacle(links, shortagesOf({ 'az2-b': space('/data', 1) }))).toMatchObject({
      code: 'NO_QUORUM',
      why:
        'az1-a cannot be reached; az2-a rejects writes (QUARANTINED: it waits for its peers); ' +
        'az2-b has 1.0 MiB left on the disk of /data, but 384.0 MiB are required',
    });
  });

  it('is disk space when nothing else is wrong, also with storage nodes of an older release', () => {
    const link = new NodeLink('az1-a' as NodeId);
    link.isUp = true;
    link.refusal = { code: 'DISK_FULL', message: 'nearly full', promised: null };
    expect(quorumObstacle([link], new Map())?.code).toBe('DISK_FULL');
  });
});
