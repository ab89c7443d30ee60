/** The admin routes of blue/green deployments. NAME is the volume that clients use. */
import * as v from 'valibot';
import { STANDBY_SUFFIXES } from '../../../src/register/deployment.ts';
import type { Progress, Observer } from '../../deploy/api.ts';
import { offByDefault, text } from './body.ts';
import { sendLines } from './http.ts';
import { route, Streamed } from './route.ts';

/** A long step responds with lines of progress, and ends with its result. */
export type DeploymentLine<Result> = Progress | ({ readonly kind: 'end' } & Result);

const maps = v.nullish(v.record(text, text, 'must be an object with a SELECT statement for each table'), {});
const COMMON = { need: { volume: 'admin', suffixes: STANDBY_SUFFIXES }, forward: 'primary' } as const;
const ALSO = '; requires the role on NAME-green and NAME-old too';

export const DEPLOYMENT_ROUTES = {
  'POST /-/deployments/NAME': route({
    ...COMMON,
    what: `begins a deployment${ALSO}`,
    status: 201,
    handle: ({ node, name }) => node.deployments.create(name),
  }),
  'GET /-/deployments/NAME': route({
    ...COMMON,
    what: `returns the state of a deployment${ALSO}`,
    handle: ({ node, name }) => node.deployments.status(name),
  }),
  'POST /-/deployments/NAME/follow': route({
    ...COMMON,
    what: `makes green follow blue${ALSO}`,
    body: v.object({ maps, mapsBack: maps, own: v.nullish(v.array(text, 'must be a list of tables'), []) }),
    handle: ({ node, name, body }) => withProgress((watch) => node.deployments.follow(name, body, watch)),
  }),
  'POST /-/deployments/NAME/verify': route({
    ...COMMON,
    what: `compares the two sides${ALSO}`,
    handle: ({ node, name }) => withProgress((watch) => node.deployments.verify(name, watch)),
  }),
  'POST /-/deployments/NAME/switch': route({
    ...COMMON,
    what: `gives the name to green${ALSO}`,
    handle: ({ node, name }) => withProgress((watch) => node.deployments.switch(name, watch)),
  }),
  'POST /-/deployments/NAME/rollback': route({
    ...COMMON,
    what: `gives the name back to blue${ALSO}`,
    body: v.object({ discardWrites: offByDefault }),
    handle: ({ node, name, body }) =>
      withProgress((watch) => node.deployments.rollback(name, body.discardWrites, watch)),
  }),
  'POST /-/deployments/NAME/finish': route({
    ...COMMON,
    what: `ends a deployment and drops the other side${ALSO}`,
    body: v.object({ force: offByDefault }),
    handle: ({ node, name, body }) => node.deployments.finish(name, body.force),
  }),
};

function withProgress<Result extends object>(
  work: (watch: Observer) => Promise<Result>,
): Streamed<DeploymentLine<Result>> {
  return new Streamed(async (response) => {
    const aborter = new AbortController();
    response.once('close', () => aborter.abort());
    await sendLines(response, linesOf(work, aborter.signal));
  });
}

async function* linesOf<Result extends object>(
  work: (watch: Observer) => Promise<Result>,
  signal: AbortSignal,
): AsyncGenerator<DeploymentLine<Result>> {
  const waiting: Progress[] = [];
  let wake = (): void => {};
  let isOver = false;
  const onProgress = (progress: Progress): void => {
    // A slow client gets only the newest progress.
    if (waiting.at(-1)?.kind === 'progress') waiting.pop();
    waiting.push(progress);
    wake();
  };
  const result = work({ onProgress, signal }).finally(() => {
    isOver = true;
    wake();
  });
  result.catch(() => undefined);
  while (!isOver || waiting.length > 0) {
    const next = waiting.shift();
    if (next !== undefined) yield next;
    else
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  }
  yield { kind: 'end', ...(await result) };
}
