/**
 * Keeps the storage nodes of a directory for the programs that use it, in a process of its own: a program that
 * ends takes nothing from the others. It ends with the last of them.
 */
import { randomBytes } from 'node:crypto';
import { createServer, type Server, type Socket } from 'node:net';
import type { AddressInfo } from 'node:net';
import { LocalCluster, type LocalClusterOptions } from './cluster.ts';
import { BYE, OTHERS, removeDoor, STOPPED, UP, writeDoor, YIELDS } from './keeper-protocol.ts';

const HOST = '127.0.0.1';
const TOKEN_BYTES = 16;
/**
 * After a program that ended without a word: it may be started again at once, and has to load its code before
 * it comes here. Storage nodes take several times as long to stop and start.
 */
const LINGER_MS = 5_000;
/** The program that has started this process comes first, or has died meanwhile. */
const FIRST_PROGRAM_MS = 10_000;

export type KeeperOptions = Pick<
  LocalClusterOptions,
  'directory' | 'storageProcesses' | 'commandPath' | 'env' | 'onEvent'
>;

export class Keeper {
  readonly #directory: string;
  readonly #cluster: LocalCluster;
  readonly #token = randomBytes(TOKEN_BYTES).toString('hex');
  readonly #programs = new Set<Socket>();
  readonly #yielding = new WeakSet<Socket>();
  readonly #server: Server;
  readonly ended: Promise<void>;
  #onEnded: () => void = () => {};
  #isStopping = false;
  #lingering: NodeJS.Timeout;

  /** Rejects as LocalCluster.start does. */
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
    this.#lingering = setTimeout(() => void this.stop(), FIRST_PROGRAM_MS);
  }

  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    clearTimeout(this.#lingering);
    removeDoor(this.#directory);
    this.#server.close();
    await this.#cluster.stop();
    for (const program of this.#programs) program.end(STOPPED);
    this.#onEnded();
  }

  async #listen(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(0, HOST, resolve);
    });
    const { port } = this.#server.address() as AddressInfo;
    writeDoor(this.#directory, { port, token: this.#token, nodes: this.#cluster.nodes });
  }

  #accept(socket: Socket): void {
    let text = '';
    socket.setEncoding('utf8');
    socket.on('error', () => socket.destroy());
    socket.on('close', () => this.#onGone(socket));
    socket.on('data', (chunk: string) => {
      text += chunk;
      if (!this.#programs.has(socket)) {
        if (!text.includes('\n')) return;
        if (!text.startsWith(`${this.#token}\n`) || this.#isStopping) {
          socket.destroy();
          return;
        }
        text = text.slice(this.#token.length + 1);
        clearTimeout(this.#lingering);
        this.#programs.add(socket);
        socket.write('welcome\n');
      }
      if (text.includes(YIELDS)) this.#yielding.add(socket);
      if (text.includes(BYE)) this.#onBye(socket, text.includes(UP));
    });
  }

  #onBye(socket: Socket, isUp: boolean): void {
    const others = [...this.#programs].filter((program) => program !== socket);
    if (others.every((program) => isUp && this.#yielding.has(program))) {
      void this.stop();
      return;
    }
    this.#programs.delete(socket);
    socket.end(OTHERS);
  }

  #onGone(socket: Socket): void {
    if (!this.#programs.delete(socket) || this.#programs.size > 0 || this.#isStopping) return;
    this.#lingering = setTimeout(() => void this.stop(), LINGER_MS);
  }
}
