/** A real nginx on loopback that balances requests over compute nodes, in HTTP/1.0 and in HTTP/1.1. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from './free-port.ts';

/** Debian installs it outside the PATH of ordinary users. */
const COMMAND = existsSync('/usr/sbin/nginx') ? '/usr/sbin/nginx' : 'nginx';

export const isNginxInstalled = (): boolean => spawnSync(COMMAND, ['-v']).status === 0;

export interface Nginx {
  /** Proxies in HTTP/1.0, which is nginx's default. WebSockets cannot pass. */
  readonly http10Url: string;
  /** Proxies in HTTP/1.1, WebSockets included. */
  readonly http11Url: string;
  stop(): Promise<void>;
}

/**
 * `upstreams` are HOST:PORT. nginx keeps its configuration, log and temporary files in `directory`. Both locations
 * get the `directives`.
 */
export async function startNginx(
  directory: string,
  upstreams: readonly string[],
  directives = '',
): Promise<Nginx> {
  const [http10Port, http11Port] = [await freePort(), await freePort()];
  await mkdir(directory, { recursive: true });
  await writeFile(
    join(directory, 'nginx.conf'),
    configuration(upstreams, http10Port, http11Port, directives),
  );
  const child = spawn(COMMAND, ['-p', directory, '-c', 'nginx.conf', '-e', 'error.log'], { stdio: 'ignore' });
  await once(child, 'spawn');
  const exited = once(child, 'exit');
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  const http11Url = `http://127.0.0.1:${http11Port}`;
  while (!(await fetch(`${http11Url}/health`).then(Boolean, () => false))) {
    if (child.exitCode !== null) throw new Error(`nginx did not start: see ${join(directory, 'error.log')}`);
    await sleep(50);
  }
  return {
    http10Url: `http://127.0.0.1:${http10Port}`,
    http11Url,
    stop: async () => {
      process.off('exit', kill);
      kill();
      await exited;
    },
  };
}

function configuration(
  upstreams: readonly string[],
  http10Port: number,
  http11Port: number,
  directives: string,
): string {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  return `
daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 2048; }
http {
  access_log off;
  client_max_body_size 0;
  ${temporary.map((kind) => `${kind}_temp_path ${kind};`).join('\n  ')}
  map $http_upgrade $connection_upgrade { default upgrade; '' close; }
  upstream tidemark {
    ${upstreams.map((address) => `server ${address} max_fails=0;`).join('\n    ')}
  }
  server {
    listen 127.0.0.1:${http10Port};
    location / { proxy_pass http://tidemark; proxy_http_version 1.0; ${directives} }
  }
  server {
    listen 127.0.0.1:${http11Port};
    location / {
      proxy_pass http://tidemark;
      proxy_http_version 1.1;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection $connection_upgrade;
      proxy_read_timeout 1h;
      ${directives}
    }
  }
}
`;
}
