import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import * as z from 'zod'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { isResourceName } from '../../foundation/resource-name.ts'
import { encodeUser, userKey } from '../../ports/access/user.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import type { Log } from '../log/log.ts'

const firstUser = z.object({
  name: z.string().refine(isResourceName),
  fingerprint: z.string().regex(/^[0-9a-f]{64}$/),
})
/** The contents of the file that `dure user first` writes. It holds no secret. */
export type FirstUser = z.infer<typeof firstUser>

/**
 * The key of a permanent marker that the first user was added, so that a restart does not recreate that user after it
 * was removed.
 */
const ADDED = utf8('+first-user\0added')
const RETRY_MS = 200

/**
 * Reads the file that describes the cluster's first user. Throws `invalid` if it is unreadable or malformed. The error
 * never quotes the file, which may contain a token by mistake.
 */
export function readFirstUser(path: string): FirstUser {
  try {
    return firstUser.parse(JSON.parse(readFileSync(path, 'utf8')))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const found = code === undefined ? 'holds no user' : `cannot be read (${code})`
    throw new DureError('invalid', `--first-user ${path} ${found}: dure user first NAME writes this file`)
  }
}

/**
 * Adds an administrator, at most once in the life of a cluster. Returns false if the cluster already had a first
 * user, or has a user with this name.
 */
export async function addFirstUser(store: KeyValueStore, { name, fingerprint }: FirstUser): Promise<boolean> {
  const key = userKey(name)
  const secret = randomBytes(32).toString('hex')
  const value = encodeUser({ fingerprint, secret, roles: ['administrator'], createdMs: Date.now() })
  const mark = { kind: 'put', key: ADDED, value: utf8('true') } as const
  const result = await store.commit({
    comparisons: [ADDED, key].map((key) => ({ key, version: absent })),
    operations: [mark, { kind: 'put', key, value }],
  })
  if (!result.committed && result.found[0] === absent) await store.commit({ operations: [mark] })
  return result.committed
}

/** Retries `addFirstUser` until the cluster is available, because a node may start long before a majority does. */
export async function addFirstUserWhenReady(
  store: KeyValueStore,
  user: FirstUser,
  { log, audit, stopped }: { readonly log: Log; readonly audit: AuditLog; readonly stopped: AbortSignal },
): Promise<void> {
  while (!stopped.aborted) {
    try {
      const added = await addFirstUser(store, user)
      if (added) audit.record('--first-user', `write "+user/${user.name}"`, true)
      return log.info('first-user', { name: user.name, added })
    } catch (error) {
      if (!(error instanceof DureError && error.retryable)) return log.warn('first-user', { error })
      await sleep(RETRY_MS)
    }
  }
}
