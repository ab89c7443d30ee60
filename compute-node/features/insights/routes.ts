/** Collects the last hour's statement durations and waits from all compute nodes that respond in time. */
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { MINUTE_MS } from './insights.ts';
import {
  type InsightsReport,
  reportOf,
  type InsightsSpan,
  type InsightsJson,
  insightsToJson,
} from './report.ts';
import type { ComputeNode } from '../../node.ts';
import { SessionError } from '../../session/errors.ts';
import { route } from '../../server/admin/route.ts';

const REQUEST_TIMEOUT_MS = 1_000;
const DEFAULT_MS = 15 * MINUTE_MS;

export const INSIGHT_ROUTES = {
  'GET /-/insights': route({
    what: 'returns statement metrics, without values',
    need: { query: { volume: 'read' } },
    present: true,
    handle: ({ node, client, search }) => {
      if (client.binding === undefined) return readInsights(node, search);
      throw new SessionError(
        'FORBIDDEN',
        'a bound token cannot read insights, which may include an earlier volume with the same name',
        'use a token that is not bound',
      );
    },
  }),
};

async function readInsights(
  node: Pick<ComputeNode, 'clock' | 'deadlines' | 'features' | 'requestFromOthers'>,
  search: URLSearchParams,
): Promise<InsightsReport | InsightsJson> {
  const nowMs = node.clock.nowMs();
  const toMs = timeIn(search, 'to') ?? nowMs;
  const fromMs = timeIn(search, 'from') ?? toMs - DEFAULT_MS;
  const volume = search.get('volume') || null;
  const stretch: InsightsSpan = { volume, fromMs, toMs };
  const own = insightsToJson(node.features.insights, stretch);
  if (search.get('own') === 'true') return own;
  const query = new URLSearchParams({
    own: 'true',
    from: String(fromMs),
    to: String(toMs),
    ...(volume === null ? {} : { volume }),
  });
  const nodeRequest = { path: `/-/insights?${query}`, body: null, timeoutMs: REQUEST_TIMEOUT_MS };
  const requesting = node.requestFromOthers(nodeRequest).catch(() => null);
  // Without a quorum, listing the other compute nodes takes a long time.
  const reported = await within(nodeTimers, 2 * REQUEST_TIMEOUT_MS * node.deadlines.factor, requesting, null);
  const others = (reported ?? []).flatMap((response) =>
    response.status === 'fulfilled' ? [response.value as InsightsJson] : [],
  );
  const report = reportOf([own, ...others], stretch, nowMs);
  return others.length === reported?.length ? report : { ...report, isPartial: true };
}

function timeIn(search: URLSearchParams, name: string): number | null {
  const text = search.get(name);
  if (text === null) return null;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw badRequest(`"${name}" must be a time in milliseconds since the Unix epoch`);
}
