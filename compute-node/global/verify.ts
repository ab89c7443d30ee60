/**
 * Compares the pages of both regions at one state, by their digests. It blocks neither region. If the volume is
 * closed meanwhile, it rejects with DEPOSED, so that the request is repeated.
 */
import { createHash } from 'node:crypto';
import { TidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { Lsn, PageNumber } from '../../src/log/lsn.ts';
import { READER_EXPIRY_MS } from '../log/write/io/floor-keeper.ts';
import { RetainedState } from '../timelines/retained-state.ts';
import type { PageObserver, Verified } from './api.ts';
import { notReady } from './link/context.ts';
import type { RegionLink } from './link/link.ts';
import { DIGEST_PAGES } from './link/messages.ts';

const DIGEST_BYTES = 16;
const MAX_EXAMPLES = 10;
const DIGEST_TIMEOUT_MS = 60_000;
const NEVER_WRITTEN = new Uint8Array(PAGE_SIZE_BYTES);

export async function verify(link: RegionLink, { onProgress, signal }: PageObserver): Promise<Verified> {
  const { context, log, name } = link;
  const { lsn, otherLsn } = await commonState(link);
  const state = await RetainedState.open(context, log, lsn, `verification at ${lsn}`);
  try {
    const list = await state.all();
    const examples: number[] = [];
    let differingPages = 0;
    for (let donePages = 0; donePages < list.length; donePages += DIGEST_PAGES) {
      if (signal.aborted) throw new TidemarkError('INTERRUPTED', 'the verification was interrupted');
      const pages = list.slice(donePages, DIGEST_PAGES);
      const [ours, { bytes: theirs }] = await Promise.all([
        digestsOf(state, pages),
        link.callCopy({ kind: 'digest', lsn: otherLsn, pages }, DIGEST_TIMEOUT_MS),
      ]);
      const digestAt = (bytes: Uint8Array, index: number): Uint8Array =>
        bytes.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
      const differing = pages.filter(
        (_, index) => Buffer.compare(digestAt(ours, index), digestAt(theirs, index)) !== 0,
      );
      differingPages += differing.length;
      examples.push(...differing.slice(0, MAX_EXAMPLES - examples.length));
      // Until its first line of progress, the request can be repeated at the volume's next primary.
      onProgress({ kind: 'progress', donePages: donePages + pages.length, totalPages: list.length });
    }
    return { name, lsn, pages: list.length, differingPages, examples };
  } catch (error) {
    link.requireOpen();
    throw error;
  } finally {
    await state.close();
  }
}

/** Handles the other region's request for digests. */
export async function digestsAt(
  link: RegionLink,
  lsn: Lsn,
  pages: readonly PageNumber[],
): Promise<Uint8Array> {
  const { context, log, name } = link;
  if (lsn > log.vdl) throw new TidemarkError('BAD_REQUEST', `volume '${name}' has no LSN ${lsn}`);
  const reader = 'verification by the other region';
  const state = await RetainedState.open(context, log, lsn, reader);
  try {
    return await digestsOf(state, pages);
  } catch (error) {
    link.requireOpen();
    throw error;
  } finally {
    await state.close();
    log.past.holdReadPoint(reader, lsn, READER_EXPIRY_MS);
  }
}

async function digestsOf(state: RetainedState, pages: readonly PageNumber[]): Promise<Uint8Array> {
  const digests = (await state.read(pages)).map(({ data }) =>
    createHash('sha256')
      .update(data.length === 0 ? NEVER_WRITTEN : data)
      .digest()
      .subarray(0, DIGEST_BYTES),
  );
  return Buffer.concat(digests);
}

/** Returns a state that both regions have, and that includes every commit from before the call. */
async function commonState(link: RegionLink): Promise<{ readonly lsn: Lsn; readonly otherLsn: Lsn }> {
  const { vdl } = link.log;
  const { view } = await link.callCopy({ kind: 'exchange' });
  const find = (): { lsn: Lsn; otherLsn: Lsn } | null => {
    const { position: own, partner } = link;
    const theirs = partner?.position ?? null;
    if (own !== null && own.other >= view.lsn) return { lsn: own.own, otherLsn: own.other };
    return theirs !== null && theirs.other >= vdl ? { lsn: theirs.other, otherLsn: theirs.own } : null;
  };
  const stale = (): string | null => link.state.stale ?? link.partner?.stale ?? null;
  await link.until(() => find() !== null || stale() !== null, link.context.commitTimeoutMs);
  const found = find();
  if (found !== null) return found;
  link.requireOpen();
  throw notReady(
    `volume '${link.name}' cannot be verified, because ${stale() ?? 'the secondary region has not caught up'}`,
    `See \`tidemark global status ${link.name}\`.`,
  );
}
