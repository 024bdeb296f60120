import { text, utf8 } from '../../foundation/bytes.ts'
import { unescapeColons } from '../../foundation/resource-name.ts'
import { blobStoreOf } from '../key-value/blob-keys.ts'
import { RELAY_ELECTION } from './block-permissions.ts'
import { type Access, allows } from './permission.ts'
import { rolesOf } from './role.ts'

/**
 * Like `missingRole`, for a range. A scan over many names may start at any name, so the role for its first key is
 * suggested only if it covers the whole range.
 */
export function missingRangeRole(from: Uint8Array, to: Uint8Array, access: Access): string | undefined {
  const [space = ''] = text(from).split('\0')
  const everyKeyspace = access === 'watch' ? 'watcher:*' : 'reader:*'
  return [missingRole(from, access), missingRole(utf8(space), access), everyKeyspace].find(
    (name) =>
      name !== undefined &&
      rolesOf([name]).some(({ permissions }) => permissions.some((one) => allows(one, access, from, to))),
  )
}

/**
 * Returns the name of the role that would grant this access to a key, so that a `forbidden` error can suggest it.
 * Returns undefined if there is no such documented role.
 */
export function missingRole(key: Uint8Array, access: Access): string | undefined {
  const [space = '', given = ''] = text(key).split('\0')
  const isWrite = access === 'write' || access === 'append'
  const blobs = blobStoreOf(space)
  if (blobs !== undefined) return `${isWrite ? 'writer' : 'reader'}:+blob/${blobs || '*'}`
  if (space === 'dure-holds') return 'participant'
  if (/^[a-z][a-z0-9-]*$/.test(space))
    return `${isWrite ? 'writer' : access === 'watch' ? 'watcher' : 'reader'}:${space}/*`
  // An empty name in the key means a scan over all names, which needs the role for `*`.
  const name = given || '*'
  const block = (kind: string, of = name): string =>
    kind === '+saga' && of === 'dure-reserve' ? 'reserver' : `${isWrite ? 'writer' : 'reader'}:${kind}/${of}`
  switch (space) {
    case '+topic':
      if (access === 'append') return `publisher:${name.replace(/^\+/, '')}`
      if (name.startsWith('+')) return block('+outbox', '*')
      return isWrite ? block(space) : `consumer:${name}`
    case '+published':
    case '+retention':
    case '+keep':
      return `publisher:${name}`
    case '+group':
      return `consumer:${name}`
    case '+queue':
      if (name.startsWith('+')) return block('+saga', unescapeColons(name.slice(1).split(':')[0]!) || '*')
      return isWrite ? `worker:${name}` : block(space)
    case '+priority':
      return missingRole(key.subarray(space.length + 1), access)
    case '+index':
      return `${isWrite ? 'writer' : 'reader'}:${given === '' ? '*' : `${given}/*`}`
    case '+tag':
      return `linker:${name}`
    case '+link':
      return given === '' || isWrite ? undefined : `linker:${name}`
    case '+lock':
      return `locker:${name}`
    case '+election': {
      const [kind, of] = name.split('/')
      if (name === RELAY_ELECTION) return block('+outbox', '*')
      if (kind === 'dure-databases') return block('+two-phase', '*')
      return of && (kind === 'schedule' || kind === 'projection') ? block(`+${kind}`, of) : `locker:${name}`
    }
    case '+service':
    case '+instance':
      return isWrite ? block('+service') : `caller:${name}`
    case '+breaker':
      return `caller:${name}`
    case '+limiter':
    case '+cache':
    case '+saga':
    case '+schedule':
    case '+stream':
    case '+projection':
    case '+shards':
      return block(space)
    case '+request':
    case '+outbox':
    case '+two-phase':
    case '+database':
    case '+trace':
      return block(space, '*')
    default:
      return undefined
  }
}
