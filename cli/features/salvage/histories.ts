/**
 * Sorts a volume's segments into histories. Normally there is one, and its newest manifest says what takeovers and
 * backtracks have cut off. A copy of a cluster that ran beside the original has the same ids and LSNs for other commits.
 * Its manifests then do not extend the original's, by the test that a storage node applies before it installs one.
 *
 * Invariants
 * 1. A history has only segments whose manifests its own extends, and whose durable records it keeps.
 * 2. A segment's SCL counts only as far as the history's runs keep its records.
 */
import { isOrigin } from '../../../compute-node/cluster/manifests.ts';
import { NO_LSN } from '../../../src/log/lsn.ts';
import { isSealed } from '../../../src/log/run.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { headRun, runById } from '../../../src/timeline/visibility.ts';
import {
  clampToRuns,
  compareManifests,
  whyNotExtends,
} from '../../../storage-node/core/segment/manifests.ts';
import type { SegmentCopy } from './survey.ts';

export interface VolumeHistory {
  readonly manifest: ManifestValue;
  /** The segments that can be read in this history. */
  readonly copies: readonly SegmentCopy[];
  /** The highest LSN that any segment knows to have been durable. */
  readonly durableLsn: number;
}

/**
 * Returns the histories, newest manifest first. `accepted` is the manifest register's value, which shows a takeover or a
 * backtrack that no segment has installed yet. It may be uncommitted or a copy's, so it only continues a history.
 */
export function historiesOf(
  copies: readonly SegmentCopy[],
  accepted: ManifestValue | null,
): readonly VolumeHistory[] {
  const manifests = [...new Set(copies.map(({ manifest }) => manifest))].sort((a, b) =>
    compareManifests(b, a),
  );
  const newest = new Set(
    copies.map((copy) => manifests.find((each) => continues(each, copy)) ?? copy.manifest),
  );
  const ends = manifests.filter((manifest) => newest.has(manifest));
  return (ends.length === 0 && accepted !== null ? [accepted] : ends).map((installed) => {
    // A segment from before two histories parted belongs to both.
    const members = copies.filter((copy) => continues(installed, copy));
    const isLater =
      accepted !== null &&
      compareManifests(accepted, installed) > 0 &&
      members.every((copy) => continues(accepted, copy));
    const manifest = isLater ? accepted : installed;
    return {
      manifest,
      copies: members
        .filter((copy) => copy.isReadable && !mayHoldGhosts(manifest, copy))
        .map((copy) => ({ ...copy, scl: clampToRuns(manifest.runs, copy.pg, copy.scl) })),
      durableLsn: members.reduce((lsn, { vdl }) => Math.max(lsn, vdl), headRun(manifest.runs).firstLsn - 1),
    };
  });
}

function continues(manifest: ManifestValue, copy: SegmentCopy): boolean {
  if (isOrigin(copy.manifest)) return true;
  const durable = copy.isReadable ? copy : { pg: copy.pg, vdl: NO_LSN, tail: NO_LSN, coalesced: NO_LSN };
  return whyNotExtends(copy.manifest, manifest, durable) === null;
}

/** A sealed run no longer says where the segment's open run was cut. */
function mayHoldGhosts({ runs }: ManifestValue, copy: SegmentCopy): boolean {
  const run = runById(runs, headRun(copy.manifest.runs).id);
  return run === null || isSealed(run);
}
