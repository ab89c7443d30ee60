/** Tests when a takeover trusts a segment's claim that it lacks a record. */
import { describe, expect, test } from 'vitest';
import { Calls } from '../../../../../compute-node/log/take-over/calls.ts';
import { Fencing } from '../../../../../compute-node/log/take-over/fence.ts';
import { type NodeId, toLsn } from '../../../../../src/log/lsn.ts';
import type { FenceReply } from '../../../../../src/messages/take-over.ts';
import { encodeManifest } from '../../../../../src/register/manifest-codec.ts';
import type { ManifestValue } from '../../../../../src/register/values.ts';
import { epoch, manifestOf, NODE_IDS, run } from '../../../../support/log/takeover-fixtures.ts';

const NEWCOMER = 'az3-c' as NodeId;
const base = manifestOf([run(0, 1, null)]);
const inConfig = (configVersion: number): ManifestValue => ({
  ...base,
  pgs: base.pgs.map((config) => ({
    ...config,
    configVersion,
    proposed: configVersion % 2 === 0 ? [...NODE_IDS.slice(0, 5), NEWCOMER] : null,
  })),
});

/**
 * Returns whether the takeover trusts a node that claims to be intact and has `installed` as its manifest.
 */
function isBelieved(node: NodeId, installed: ManifestValue | null): boolean {
  return fenced(node, installed, 0).report?.intact === true;
}

/** `entryCount` is the number of records that the node announces with its promise. */
function fenced(node: NodeId, installed: ManifestValue | null, entryCount: number) {
  const calls = new Calls();
  const context = { clusterId: 'c', epoch: epoch(2), calls, peekKey: 'retention/v', onDeposed: () => {} };
  const fencing = new Fencing(context, inConfig(4));
  fencing.decide();
  const requested = calls.takeOutgoing().find((call) => call.node === node);
  const body: FenceReply = {
    promised: true,
    promisedEpoch: epoch(2),
    incarnation: '1.x',
    intact: true,
    scl: toLsn(0),
    vdl: toLsn(0),
    tail: toLsn(0),
    watermark: toLsn(0),
    installedEpoch: installed?.epoch ?? null,
    installedManifest: installed === null ? new Uint8Array(0) : encodeManifest(installed),
    entryCount,
    refusal: null,
    sealableLsn: toLsn(0),
  };
  calls.deliver({ kind: 'answered', token: requested?.token ?? 0, body });
  return {
    report: fencing.reports()[0]?.segments.find((report) => report.nodeId === node),
    askedThen: calls.takeOutgoing().map(({ method }) => method),
  };
}

describe('a segment that claims to be intact', () => {
  test('is trusted as a member, whatever configuration it knows', () => {
    const member = NODE_IDS[0] as NodeId;
    expect(isBelieved(member, null)).toBe(true);
    expect(isBelieved(member, inConfig(1))).toBe(true);
  });
});

describe('an inventory', () => {
  const member = NODE_IDS[0] as NodeId;

  test('is requested when the promise announces records, and counts once it arrives', () => {
    expect(fenced(member, null, 2)).toMatchObject({ report: { entries: null }, askedThen: ['inventory'] });
  });

  test('is known to be empty when the promise announces none', () => {
    expect(fenced(member, null, 0)).toMatchObject({ report: { entries: [] }, askedThen: [] });
  });
});
