/** Says which deployments need an operator's attention. */
import type { Concern } from '../../monitoring/concerns.ts';
import type { ListedDeployment } from './api.ts';

const HALTED = 'its deployment has halted: ';

export function deploymentConcerns({ name, stage, nextStep }: ListedDeployment): Concern[] {
  return nextStep === null
    ? []
    : [{ name, kind: 'unfinished', text: `its deployment is ${stage}. ${nextStep}` }];
}

export function haltConcern({ name, message }: { readonly name: string; readonly message: string }): Concern {
  return { name, kind: 'unhealthy', text: HALTED + message };
}

export function isHalt({ text }: Concern): boolean {
  return text.startsWith(HALTED);
}
