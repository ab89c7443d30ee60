/** Requests to the compute nodes that are repeated until the faults let them through. */
import type { Trial } from '../trial.ts';

export const LIMIT_MS = 600_000;
const REQUEST_LIMIT_MS = 30_000;
const RETRY_MS = 1_000;

export class Admin {
  readonly #trial: Trial;

  constructor(trial: Trial) {
    this.#trial = trial;
  }

  /** Repeats `attempt` at each compute node in turn, until it does not throw. */
  async insist<T>(what: string, attempt: (url: string) => Promise<T>): Promise<T> {
    const { urls, stage, random } = this.#trial;
    const endMs = performance.now() + LIMIT_MS;
    for (let turn = random.below(urls.length); ; turn += 1) {
      try {
        return await attempt(urls[turn % urls.length] as string);
      } catch (error) {
        if (performance.now() > endMs) throw new Error(`could not ${what} in ${LIMIT_MS} ms: ${error}`);
        await stage.sleep(RETRY_MS);
      }
    }
  }

  /** `repeated` is the status with which the request says that an earlier attempt took effect. */
  async request(method: string, url: string, body?: object, repeated?: number): Promise<Buffer> {
    const signal = AbortSignal.timeout(REQUEST_LIMIT_MS);
    const response = await fetch(url, { method, body: JSON.stringify(body), signal });
    const reply = Buffer.from(await response.arrayBuffer());
    if (!response.ok && response.status !== repeated) throw new Error(`${method} ${url}: ${reply}`);
    return reply;
  }

  /** Waits until the JSON at `path` satisfies `isDone`. It asks only the compute node at `only`, if given. */
  until<T>(what: string, path: string, isDone: (reply: T) => boolean, only?: string): Promise<T> {
    return this.insist(`see ${what}`, async (url) => {
      const reply = String(await this.request('GET', (only ?? url) + path));
      if (!isDone(JSON.parse(reply))) throw new Error(reply.slice(0, 2_000));
      return JSON.parse(reply);
    });
  }

  async create(name: string): Promise<void> {
    await this.insist(`create ${name}`, async (url) => {
      await this.request('POST', `${url}/-/volumes`, { name }, 409);
      await this.request('POST', `${url}/${name}/v1/execute`, { stmt: { sql: 'SELECT 1' } });
    });
  }

  async drop(name: string): Promise<void> {
    await this.insist(`drop ${name}`, (url) =>
      this.request('DELETE', `${url}/-/volumes/${name}?force=true`, undefined, 404),
    );
  }

  export(name: string): Promise<Buffer> {
    return this.insist(`export ${name}`, (url) => this.request('GET', `${url}/-/volumes/${name}/database`));
  }

  /** Waits until the backup has every commit of the volume. */
  async backUp(name: string): Promise<void> {
    await this.insist(`back up ${name}`, async (url) => {
      const reply = await this.request('POST', `${url}/-/volumes/${name}/backup`, {});
      if (!reply.includes('"isCurrent":true')) throw new Error(String(reply));
    });
  }
}
