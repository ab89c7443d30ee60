/** Shows the state, lag and verification of the deployment that the volume belongs to. */
import type { DeploymentStatus } from '../../../compute-node/features/deploy/api.ts';
import { admin } from '../../api/admin.ts';
import { ApiError } from '../../api/request.ts';
import { Prose } from '../../design/prose.tsx';
import { Known } from '../../frame/known.tsx';
import { timeText } from '../../state/point-in-time.ts';
import { useRights } from '../../state/rights.ts';
import { useRepeated, useRequest } from '../../state/use-request.ts';
import { useVolumes } from '../../state/volume-search.ts';

const REFRESH_MS = 2_000;
const SUFFIXES = ['-green', '-old'];

export function Deployment({ volume }: { readonly volume: string }) {
  const rights = useRights();
  const candidates = [...new Set([volume, volume.replace(/-(?:green|old)$/, '')])];
  const sides = candidates.flatMap((live) => ['', ...SUFFIXES].map((suffix) => live + suffix));
  const names = useVolumes(sides).all.map(({ name }) => name);
  // Only a volume whose other side is in the list can have a deployment, which saves a request for all others.
  const name = candidates.find(
    (live) => names.includes(live) && SUFFIXES.some((suffix) => names.includes(live + suffix)),
  );
  const mayAsk =
    name !== undefined && ['', ...SUFFIXES].every((suffix) => rights.can('admin', name + suffix));
  return mayAsk ? <Status name={name} /> : null;
}

function Status({ name }: { readonly name: string }) {
  const request = useRequest(() => admin.deployment(name), [name]);
  // A volume may have such a name without a deployment.
  const isNone = request.error instanceof ApiError && request.error.code === 'DEPLOYMENT_NOT_FOUND';
  useRepeated(request, REFRESH_MS, !isNone);
  return isNone ? null : (
    <Known request={request} what="The deployment">
      {(value) => <Facts name={name} value={value} />}
    </Known>
  );
}

function Facts({ name, value }: { readonly name: string; readonly value: DeploymentStatus }) {
  const { live, standby, state, lagMs, halt, rollback } = value;
  const tone = state === 'halted' ? 'stopped' : state === 'following' ? 'good' : 'worn';
  const facts = [
    ['Clients use', `${name} (${live})`],
    ['Other side', standby],
    ['Lag', lagMs === null ? null : `${lagMs.toLocaleString('en')} ms`],
    ['Reason', halt && `${halt.message}. ${halt.nextStep ?? ''}`],
    ['Verification', verificationText(value)],
    ['Rollback', rollback && (rollback.keepsWrites ? 'keeps writes' : `discards writes: ${rollback.reason}`)],
  ].filter(([, text]) => text !== null);
  return (
    <section class="deployment" aria-label="Deployment">
      <h2>
        Deployment <small class={`state ${tone}`}>{state}</small>
      </h2>
      <dl>
        {facts.map(([label, text]) => (
          <div key={label}>
            <dt class="soft">{label}</dt>
            <dd>
              <Prose text={text ?? ''} />
            </dd>
          </div>
        ))}
      </dl>
    </section>
  );
}

function verificationText({ verification }: DeploymentStatus): string {
  if (verification === null) return 'not run';
  const { hasPassed, atMicros, rows, problem } = verification;
  return `${hasPassed ? 'passed' : 'failed'}, ${timeText(atMicros)}: ${problem ?? `${rows.toLocaleString('en')} rows`}`;
}
