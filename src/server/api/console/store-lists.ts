import { listBlobStores } from '../../../blocks/blob/inspect.ts'
import { cacheNames, measureCache } from '../../../blocks/cache/inspect.ts'
import type { AnyKeyspaceSettings } from '../../../blocks/keyspace/create-keyspace.ts'
import { createdKeyspaces } from '../../../blocks/keyspace/create-keyspace.ts'
import { keyspacesWithKeys } from '../../../blocks/keyspace/inspect.ts'
import { listLinks } from '../../../blocks/link/inspect.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { AUDIT, decodeAuditRecords } from '../../../ports/access/audit.ts'
import { rowsOf } from '../../../ports/access/permission.ts'
import { decodeUser, redactUser, USERS } from '../../../ports/access/user.ts'
import { blobKeyspace, blobStoreOf } from '../../../ports/key-value/blob-keys.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { readVerdicts } from '../../timeline/verdict-rows.ts'
import { list, READING } from './list.ts'

const CACHE_ENTRIES_MAX = 1_000

export interface ListedKeyspace {
  readonly name: string
  /** Marks a keyspace with its own replication or sharding, whose keys are not in the main Raft log. */
  readonly hasSettings?: true
  readonly settings?: AnyKeyspaceSettings
  /** Marks a keyspace in which Dure keeps its own rows: blobs, holds of reservations, or the progress of imports. */
  readonly isInternal?: true
}

function listedKeyspace(name: string, settings?: AnyKeyspaceSettings): ListedKeyspace {
  // The prefix `dure-` is not reserved, so it does not identify an internal keyspace.
  const isInternal = blobStoreOf(name) !== undefined || name === 'dure-holds' || name === 'dure-imports'
  return { name, ...(settings && { hasSettings: true, settings }), ...(isInternal && { isInternal }) }
}

export const storeLists = {
  keyspaces: list({
    async *find(store) {
      // The keyspaces with settings are listed without reading their keys, because they may be unavailable.
      const created = await createdKeyspaces(store, READING)
      for await (const name of keyspacesWithKeys(store, READING, created.keys())) yield listedKeyspace(name)
      for (const [name, settings] of created) yield listedKeyspace(name, settings)
    },
  }),
  /** The keyspaces that were created with replication or sharding settings. */
  placements: list({
    async *find(store) {
      for (const [name, settings] of await createdKeyspaces(store, READING)) yield { name, settings }
    },
  }),
  blobs: list({
    async *find(store) {
      const created = await createdKeyspaces(store, READING)
      for (const name of await listBlobStores(store, READING)) {
        const keyspace = blobKeyspace(name)
        yield { name, keyspace, settings: created.get(keyspace) }
      }
    },
  }),
  caches: list({
    seeks: true,
    async *find(store, { after }) {
      for await (const name of cacheNames(store, READING, after)) yield { name }
    },
    async load(store, { name }) {
      return { name, ...(await measureCache(store, name, { ...READING, limit: CACHE_ENTRIES_MAX })) }
    },
  }),
  /** The links to other clusters. `state` describes the changes that this cluster sends. */
  links: list({
    async *find(store) {
      for (const { keyspace, own, other, conflicts, paused, state } of await listLinks(store, READING)) {
        const isPaused = paused !== undefined
        yield { name: `${keyspace}/${other}`, keyspace, own, other, conflicts, isPaused, state }
      }
    },
  }),
  verdicts: list({ find: (store) => readVerdicts(store, READING) }),
  users: list({
    sourcesOf: () => [rowsOf('+user', '*', 'read')],
    async *find(store) {
      for await (const { key, value } of store.range(prefixRange(utf8(USERS)), READING)) {
        const user = decodeUser(value)
        if (user !== undefined) yield { name: text(key).slice(USERS.length), ...redactUser(user) }
      }
    },
  }),
  /** The audit records, newest first. */
  audit: list({
    sourcesOf: () => [rowsOf('+audit', '*', 'read')],
    async *find(store, { to = Number.POSITIVE_INFINITY }) {
      const rows = store.range(prefixRange(utf8(AUDIT)), { ...READING, reverse: true })
      for await (const { key, value } of rows) {
        for (const [i, record] of [...decodeAuditRecords(value).entries()].toReversed())
          if (record.atMs <= to) yield { name: `${text(key).slice(AUDIT.length)}/${i}`, ...record }
      }
    },
  }),
}
