/**
 * Chooses one of several compute nodes by asking each for `/readyz`. Only that request goes to more than one node, so
 * nothing can run twice.
 */
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { TidemarkError } from '../../src/base/errors.ts';
import { agentOf, type Target } from './target.ts';
import { CONNECT_TIMEOUT_MS, unreachable, whyFailed } from './unreachable.ts';

/** A dead or frozen node delays a command by this long. It is then still heard, but the next one is asked too. */
const HEAD_START_MS = 250;
/** Once a node has said that it is not ready, a silent one has this long to be the better choice. */
const READY_WAIT_MS = 1_500;

/**
 * Returns the target at a node that is ready, or else at one that responds, because `status` must work in an outage.
 * The target's present node is asked first. Rejects with UNAVAILABLE if none responds.
 */
export async function chooseNode(target: Target, signal?: AbortSignal): Promise<Target> {
  if (target.choices === undefined) return target;
  const isPresent = ({ httpOrigin }: Target): number => Number(httpOrigin === target.httpOrigin);
  const candidates = target.choices
    .map((choice): Target => ({ ...target, ...choice }))
    .toSorted((a, b) => isPresent(b) - isPresent(a));
  const chosen = Promise.withResolvers<Target>();
  const ended = new AbortController();
  const stop = signal === undefined ? ended.signal : AbortSignal.any([signal, ended.signal]);
  using timers = new DisposableStack();
  const after = (ms: number, act: () => void): unknown => timers.use(setTimeout(act, ms));
  const failures = new Map<Target, TidemarkError>();
  const unready: Target[] = [];
  const unasked = [...candidates];

  const askNext = async (): Promise<void> => {
    const candidate = unasked.shift();
    if (candidate === undefined) return;
    after(HEAD_START_MS, askNext);
    const answer = await readinessOf(candidate, stop);
    if (ended.signal.aborted) return;
    if (answer === 'ready') return chosen.resolve(candidate);
    if (answer === 'not ready') {
      unready.push(candidate);
      after(READY_WAIT_MS + unasked.length * HEAD_START_MS, () => chosen.resolve(candidate));
    } else failures.set(candidate, answer);
    if (failures.size + unready.length < candidates.length) return askNext();
    if (unready[0] !== undefined) chosen.resolve(unready[0]);
    else chosen.reject(noneResponds(candidates.flatMap((each) => failures.get(each) ?? [])));
  };

  void askNext();
  return await chosen.promise.finally(() => ended.abort());
}

function readinessOf(target: Target, signal: AbortSignal): Promise<'ready' | 'not ready' | TidemarkError> {
  const { httpOrigin } = target;
  const get = httpOrigin.startsWith('https:') ? httpsGet : httpGet;
  return new Promise((resolve) => {
    const request = get(`${httpOrigin}/readyz`, { agent: agentOf(target), signal }, (response) => {
      response.on('error', () => undefined).resume();
      resolve(response.statusCode === 200 ? 'ready' : 'not ready');
    });
    const timer = setTimeout(
      () => request.destroy(new Error(`no response within ${CONNECT_TIMEOUT_MS / 1_000} s`)),
      CONNECT_TIMEOUT_MS,
    );
    request.on('close', () => clearTimeout(timer));
    request.on('error', (error) => resolve(unreachable(httpOrigin, whyFailed(error), error)));
  });
}

function noneResponds(failures: readonly TidemarkError[]): TidemarkError {
  const messages = failures.map(({ message }) => message);
  return new TidemarkError('UNAVAILABLE', `none of the URLs can be used: ${messages.join('; ')}`, {
    cause: failures[0],
    nextStep: [...new Set(failures.map(({ nextStep }) => nextStep))].join(' '),
  });
}
