/** The findings about the machines of `tidemark init` and `join`, and the remedies that apply on those. It is pure. */
import type { MachineReport, MachinesReport } from '../../../src/messages/machines.ts';
import type { FindingKind, StatusFinding } from '../../monitoring/doctor/findings.ts';

const RESTART = 'run `tidemark restart --rolling`.';
const SAME_SETTINGS = `The machines pass their own keys on within ten seconds. If this stays, give all the same settings.env and the same files of your own, and ${RESTART}`;

/** A machine writes its nodes' files and flags itself, so the remedies for separate nodes would not last. */
const REMEDIES: Partial<Record<FindingKind, string>> = {
  version: `Install the newest of them on every machine, and ${RESTART}`,
  'administrator-token': SAME_SETTINGS,
  'token-keys': SAME_SETTINGS,
  'token-claims': SAME_SETTINGS,
  'signing-key': `A compute node reads its key at its start, so ${RESTART}`,
  'master-key': SAME_SETTINGS,
  'trusted-cas':
    'The machines agree within ten seconds. If this stays, check that they reach each other on their second port, and that no disk is full.',
  'certificate-expiry':
    'Renew it if it is your own --https-cert. A machine renews the others itself, unless its disk is full or its clock is wrong.',
  'unshared-store': `Mount one share at that path on every machine. Or stop one machine, set another TIDEMARK_BACKUP in every settings.env, start it once with \`tidemark serve --override-protection backup\`, and ${RESTART}`,
};

/** `store` is the backup store that the cluster has recorded. */
export function withMachines(
  findings: readonly StatusFinding[],
  report: MachinesReport,
  store: string | undefined,
): readonly StatusFinding[] {
  const rotation: StatusFinding = {
    kind: 'rotation',
    problem: 'a rotation of the keys is unfinished, so the old ones still work',
    remedy: 'When every application has a new token, run `tidemark rotate` on any machine.',
  };
  const kit: StatusFinding = {
    kind: 'recovery-kit',
    problem: `no recovery kit has been written for ${store}, so the backup would be lost with the machines`,
    remedy: 'Run `tidemark recovery-kit` on any machine, and keep the file elsewhere.',
  };
  return [
    ...machineFindings(report),
    ...findings.map((finding) => ({ ...finding, remedy: remedyOf(finding) })),
    ...(report.isRotating ? [rotation] : []),
    ...(store === undefined || report.kitStores.includes(store) ? [] : [kit]),
  ];
}

export function machineFindings({ machines }: MachinesReport): readonly StatusFinding[] {
  const silentZones = new Set(machines.filter(({ state }) => state === null).map(({ zone }) => zone));
  return machines.flatMap((machine) => findingOf(machine, silentZones.size <= 1));
}

function remedyOf({ kind, remedy }: StatusFinding): string {
  if (kind === 'backup-store')
    return `${remedy} A machine has TIDEMARK_BACKUP in its settings.env, in place of --backup.`;
  return REMEDIES[kind] ?? remedy;
}

function findingOf({ name, url, state }: MachineReport, isReplaceable: boolean): readonly StatusFinding[] {
  const { hostname } = new URL(url);
  if (state === null) {
    const otherwise = isReplaceable
      ? `If it is gone for good, run \`tidemark invite\` on another machine, and \`tidemark join INVITATION --address ADDRESS --replace ${name}\` on a new one.`
      : 'No machine can be replaced while two zones are down. If both disks are lost, keep the third, and create a new cluster with `tidemark init --recover KIT`.';
    const remedy = `Start it on ${hostname}, with \`systemctl start tidemark\` or \`tidemark serve\`. ${otherwise}`;
    return [{ kind: 'machine', problem: `the machine ${name} does not respond`, remedy }];
  }
  if (state.problem === null) return [];
  const remedy = `This passes if it is starting, catching up, or waiting for other machines. Otherwise look in the folder logs on ${hostname}, correct the cause, and ${RESTART}`;
  return [{ kind: 'machine', problem: `the machine ${name} is not ready: ${state.problem}`, remedy }];
}
