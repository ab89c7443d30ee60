/** The texts of the commands that set up and keep the machines of a cluster. */
import { keySourceIn } from '../../../../src/adapters/encryption/key-source.ts';
import type { MachinesReport } from '../../../../src/messages/machines.ts';
import type { Invited } from '../agent/gate.ts';
import { DEFAULT_PORT } from '../roster.ts';
import type { Variables } from '../settings-file.ts';
import { proxyCommand } from '../machines-report.ts';
import { shellWord } from '../../../terminal/shell-word.ts';

/** How the new machine is probably set up. */
interface Likeness {
  readonly port: number;
  readonly service?: boolean | undefined;
  /** The flag that says what a further machine is for. */
  readonly role?: string | undefined;
}

export function invitationText({ invitation, machines, expiresAtMs }: Invited, like: Likeness): string {
  const command = [
    like.service === true ? 'sudo tidemark join' : 'tidemark join',
    invitation,
    '--address ITS_ADDRESS',
    like.port === DEFAULT_PORT ? undefined : `--port ${like.port}`,
    like.role,
    like.service === true ? '--service' : undefined,
  ].filter((word) => word !== undefined);
  const where = machines === 1 ? 'On the new machine' : `On each of ${machines} more machines`;
  const until = new Date(expiresAtMs).toISOString().slice(11, 16);
  return `\n${where}, run this before ${until} UTC. Keep it secret.\n\n  ${command.join(' ')}\n\n`;
}

export function kitText(path: string, settings: Variables): string {
  const why =
    keySourceIn(settings) === null
      ? 'if they are lost, nothing else opens the backup'
      : 'a recovery needs it, and also your own master key, which the kit lacks';
  return `Wrote the recovery kit ${path}.\nMove it to a safe place off these machines: ${why}.\n`;
}

export function connectText(report: MachinesReport, recoversFrom: string | undefined): string {
  const first =
    recoversFrom === undefined
      ? 'Create a token for your application, on this machine:\n\n  tidemark token create --volume main --role schema --expires never'
      : `First restore the volumes, on this machine. Your applications' tokens then work again.\n\n  tidemark restore ${shellWord(recoversFrom)} '*'`;
  return `
The cluster ${report.cluster} is ready. ${first}

Run this beside the application, so that it outlives any one machine:

  ${proxyCommand(report)}
${report.pin === null ? '\nIf a private CA has signed your certificate, add its file with --tls-ca.' : ''}
The application connects with createClient({ url: 'http://127.0.0.1:8080/main/', authToken }).
`;
}

export function rotatedText(report: MachinesReport, settings: Variables): string {
  const lines = [
    report.isRotating
      ? 'The machines use the new keys. Give your applications new tokens, and then run `tidemark rotate`.'
      : 'The old keys of the cluster no longer work. Give your applications new tokens, unless you have since the rotation began.',
    'A copy of the disk of a machine that has not been replaced can fetch the new keys too.',
    report.pin !== null &&
      `Running proxies have learned the new CA. Other clients need keys/ca.crt again, and a new proxy --pin ${report.pin}`,
    keySourceIn(settings) !== null &&
      'Your own master key was not changed, and still opens the backup. Rotate it at its source.',
    settings.AWS_SECRET_ACCESS_KEY &&
      "After a theft, also replace the bucket's credentials in every settings.env.",
  ];
  return `${lines.filter(Boolean).join('\n')}\n`;
}
