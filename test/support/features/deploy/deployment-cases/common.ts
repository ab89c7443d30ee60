/** What the cases of deployments share. */
import type { FollowRequest } from '../../../../../compute-node/features/deploy/api.ts';
import { PlainDeployment } from '../plain-deployment.ts';

/** Cases by title. A case rejects if its rule is broken. */
export type Cases = Readonly<Record<string, () => Promise<void>>>;

export const USERS = 'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT)';
export const ANN = `${USERS}; INSERT INTO users VALUES (1, 'a')`;
export const UNIQUE_EMAIL = 'CREATE UNIQUE INDEX one ON users (email)';

export async function following(
  schema: string,
  migration: string,
  request: Partial<FollowRequest> = {},
): Promise<PlainDeployment> {
  const deployment = await PlainDeployment.create(schema, migration);
  await deployment.follow(request);
  return deployment;
}
