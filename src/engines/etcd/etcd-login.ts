import { withoutCertificates } from '../../foundation/clear-text.ts'
import { DureError } from '../../foundation/errors.ts'
import type { EtcdOptions } from './options.ts'

/** etcd credentials come from the environment, because other users can see a command line. */
const [USERNAME, PASSWORD] = ['DURE_ETCD_USERNAME', 'DURE_ETCD_PASSWORD']

export function etcdLogin(
  env: NodeJS.ProcessEnv,
  endpoints: readonly string[],
): Pick<EtcdOptions, 'username' | 'password' | 'tls'> {
  const tls = endpoints.some((each) => each.startsWith('https://')) ? undefined : withoutCertificates(env)
  const { [USERNAME]: username, [PASSWORD]: password } = env
  if (username !== undefined && password !== undefined) return { username, password, tls }
  if (username === undefined && password === undefined) return {}
  const [given, missing] = username === undefined ? [PASSWORD, USERNAME] : [USERNAME, PASSWORD]
  throw new DureError('invalid', `${given} is set and ${missing} is not: etcd needs both, or neither`)
}
