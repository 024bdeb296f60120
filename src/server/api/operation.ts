import type { Context } from 'hono'
import type { Access } from './definition.ts'

/** Describes a request's operation for authorization and the audit log. */
export interface Operation {
  /** The `operationId` of the OpenAPI document. */
  readonly id: string
  readonly access: Access
  /** The parameters of the path and the query, not yet validated. */
  readonly params: Readonly<Record<string, string>>
}

/**
 * Describes a request for the authorization check. A caller cannot mislead that check with an extra query parameter,
 * because routes reject unknown parameters.
 */
export const operationOf = (id: string, access: Access, c: Context): Operation => ({
  id,
  access,
  params: { ...(c.req.query() as Record<string, string>), ...c.req.param() },
})

export const isChange = (access: Access): boolean => access === 'write' || access === 'operate'

/**
 * The request body fields that go into the audit log, because they say what an operator changed. Other fields can hold
 * application data.
 */
const AUDITED_FIELDS = [
  'action',
  'state',
  'key',
  'ids',
  'command',
  'node',
  'split',
  'queue',
  'of',
  'id',
  'step',
  'from',
  'repeat',
  'keep_keys',
  'limit',
  'limits',
]

const bodies = new WeakMap<Context, unknown>()

/** Remembers the validated body of a request, so that `detailsOf` can add its fields to the audit record. */
export const noteBody = (c: Context, body: unknown): void => void bodies.set(c, body)

/** The fields of the request's body that belong in its audit record, such as the action and ids of a bulk change. */
export const detailsOf = (c: Context): Readonly<Record<string, unknown>> =>
  Object.fromEntries(Object.entries(bodies.get(c) ?? {}).filter(([name]) => AUDITED_FIELDS.includes(name)))

const users = new WeakMap<Context, string | undefined>()

/** Remembers the name of the request's authorized user, which `userOf` returns. */
export const noteUser = (c: Context, user: string | undefined): void => void users.set(c, user)

export const userOf = (c: Context): string | undefined => users.get(c)

const SHOWN_CHARACTERS_MAX = 200

/** Describes a change in one line, such as `pauseQueue queue="mails"`. Long values are truncated. */
export function describeChange(
  { id, params }: Operation,
  details: Readonly<Record<string, unknown>>,
): string {
  const fields = Object.entries({ ...details, ...params }).map(([name, value]) => {
    const json = JSON.stringify(value) ?? 'null'
    const shown = json.length > SHOWN_CHARACTERS_MAX ? `${json.slice(0, SHOWN_CHARACTERS_MAX)}…` : json
    return `${encodeURIComponent(name).slice(0, 40)}=${shown}`
  })
  return [id, ...fields.slice(0, AUDITED_FIELDS.length)].join(' ')
}
