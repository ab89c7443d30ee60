/** One client's HTTP connection to `dqlite-demo`, the key-value server that comes with dqlite. */
import { Agent, request } from 'node:http';

export class DqliteConnection {
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });

  constructor(port: number) {
    this.#port = port;
  }

  /** Resolves to false if the database was locked, in which case nothing was changed. */
  async put(key: string, value: string): Promise<boolean> {
    const output = await this.#send(key, value);
    if (output === 'done') return true;
    if (output.endsWith('database is locked')) return false;
    throw new Error(`dqlite rejected a put: ${output}`);
  }

  close(): void {
    this.#agent.destroy();
  }

  #send(key: string, value: string): Promise<string> {
    return new Promise((resolve, reject) => {
      const put = request(
        {
          host: '127.0.0.1',
          port: this.#port,
          path: `/${key}`,
          method: 'PUT',
          agent: this.#agent,
          headers: { 'content-length': Buffer.byteLength(value) },
        },
        (response) => {
          let output = '';
          response.setEncoding('utf8');
          response.on('data', (text: string) => {
            output += text;
          });
          response.on('error', reject);
          response.on('end', () => resolve(output.trim()));
        },
      );
      put.on('error', reject);
      put.end(value);
    });
  }
}
