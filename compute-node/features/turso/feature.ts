/** Serves Turso's platform API, on top of the admin routes. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { encodeTursoError, isTursoRequest, readTursoCall } from './call.ts';

export const tursoFeature: ServedFeature = {
  name: 'turso',
  needs: ['backup', 'tenants'],
  readCall: readTursoCall,
  serve: () => ({ onError: (request) => (isTursoRequest(request) ? encodeTursoError : undefined) }),
};
