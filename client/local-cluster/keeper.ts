/**
 * The keeper runs the storage nodes of a directory for the applications that use it. It is a separate
 * process, so that one application's exit does not affect the others. It exits after the last of them.
 */
import { randomBytes } from 'node:crypto';
import { createServer, type Server, type Socket } from 'node:net';
import type { AddressInfo } from 'node:net';
import { LocalCluster, type LocalClusterOptions } from './cluster.ts';
import { BYE, OTHERS, removeEndpoint, STOPPED, UP, writeEndpoint, YIELDS } from './keeper-protocol.ts';

const HOST = '127.0.0.1';
const TOKEN_BYTES = 16;
/**
 * How long the keeper waits after the last application disconnects without `BYE`. That application may be
 * restarting and loading its code, and restarting the storage nodes would take several times as long.
 */
const LINGER_MS = 5_000;
/** How long the keeper waits for its first connection. The application that started it may have died. */
const FIRST_APPLICATION_MS = 10_000;

type KeeperOptions = Pick<
  LocalClusterOptions,
  'directory' | 'storageProcesses' | 'commandPath' | 'env' | 'onEvent'
>;

export class Keeper {
  readonly #directory: string;
  readonly #cluster: LocalCluster;
  readonly #token = randomBytes(TOKEN_BYTES).toString('hex');
  readonly #applications = new Set<Socket>();
  readonly #yielding = new WeakSet<Socket>();
  readonly #server: Server;
  readonly ended: Promise<void>;
  #onEnded: () => void = () => {};
  #isStopping = false;
  #lingering: NodeJS.Timeout;

  /** Starts the storage nodes and listens for applications. Rejects as LocalCluster.start does. */
  static async start(options: KeeperOptions): Promise<Keeper> {
    const cluster = await LocalCluster.start({
      ...options,
      host: HOST,
      port: 0,
      storageNodes: null,
      withoutCompute: true,
      isForPrograms: true,
    });
    const keeper = new Keeper(cluster);
    await keeper.#listen();
    return keeper;
  }

  private constructor(cluster: LocalCluster) {
    this.#cluster = cluster;
    this.#directory = cluster.layout.directory;
    this.#server = createServer((socket) => this.#accept(socket));
    this.ended = new Promise((resolve) => {
      this.#onEnded = resolve;
    });
    this.#lingering = setTimeout(() => void this.stop(), FIRST_APPLICATION_MS);
  }

  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    clearTimeout(this.#lingering);
    removeEndpoint(this.#directory);
    this.#server.close();
    await this.#cluster.stop();
    for (const application of this.#applications) application.end(STOPPED);
    this.#onEnded();
  }

  async #listen(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(0, HOST, resolve);
    });
    const { port } = this.#server.address() as AddressInfo;
    const { nodes, clusterName } = this.#cluster;
    writeEndpoint(this.#directory, { port, token: this.#token, nodes, clusterName });
  }

  #accept(socket: Socket): void {
    let text = '';
    socket.setEncoding('utf8');
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#onGone(socket));
    socket.on('data', (chunk: string) => {
      text += chunk;
      if (!this.#applications.has(socket)) {
        if (!text.includes('\n')) return;
        if (!text.startsWith(`${this.#token}\n`) || this.#isStopping) {
          socket.destroy();
          return;
        }
        text = text.slice(this.#token.length + 1);
        clearTimeout(this.#lingering);
        this.#applications.add(socket);
        socket.write('welcome\n');
      }
      if (text.includes(YIELDS)) this.#yielding.add(socket);
      if (text.includes(BYE)) this.#onBye(socket, text.includes(UP));
    });
  }

  #onBye(socket: Socket, isUp: boolean): void {
    const others = [...this.#applications].filter((application) => application !== socket);
    if (others.every((application) => isUp && this.#yielding.has(application))) {
      void this.stop();
      return;
    }
    this.#applications.delete(socket);
    socket.end(OTHERS);
  }

  #onGone(socket: Socket): void {
    if (!this.#applications.delete(socket) || this.#applications.size > 0 || this.#isStopping) return;
    this.#lingering = setTimeout(() => void this.stop(), LINGER_MS);
  }
}
