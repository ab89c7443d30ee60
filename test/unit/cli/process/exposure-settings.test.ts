import { expect, it } from 'vitest';
import { refuseOpenCompute, refuseOpenStorage } from '../../../../cli/process/exposure-settings.ts';

const REFUSED = { code: 'BAD_REQUEST', nextStep: expect.stringContaining('--insecure yes') };

it.each(['127.0.0.1', '127.8.0.1', 'localhost', '::1', '127.1'])(
  'needs no credentials on %s',
  async (host) => {
    await expect(refuseOpenCompute(host, {})).resolves.toBeUndefined();
    await expect(refuseOpenStorage(host, { tls: null })).resolves.toBeUndefined();
  },
);

it.each(['0.0.0.0', '::', '0', '', '10.0.1.1'])('needs credentials or the flag on "%s"', async (host) => {
  for (const open of [{}, { insecure: false }, { authToken: '' }, { authAudience: 'shop' }])
    await expect(refuseOpenCompute(host, open)).rejects.toMatchObject(REFUSED);
  for (const given of [{ insecure: true }, { authToken: 't' }, { authKeys: 'k' }, { tokenSigningKey: 'k' }])
    await expect(refuseOpenCompute(host, given)).resolves.toBeUndefined();
  for (const tls of [null, { allowPlain: 'all' }] as const) {
    await expect(refuseOpenStorage(host, { tls })).rejects.toMatchObject(REFUSED);
    await expect(refuseOpenStorage(host, { tls, insecure: true })).resolves.toBeUndefined();
  }
  for (const allowPlain of ['no', 'clients'] as const)
    await expect(refuseOpenStorage(host, { tls: { allowPlain } })).resolves.toBeUndefined();
});
