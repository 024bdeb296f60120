import { expect } from 'vitest'

interface Request {
  readonly user?: string
  readonly headers?: Readonly<Record<string, string>>
  /** Sent as JSON, with `POST`. */
  readonly body?: object
}

export type Send = (
  path: string,
  request?: Request,
) => Promise<{ status: number; headers: Headers; text: string }>

export const sendTo =
  (origin: string): Send =>
  async (path, { user = 'alice', headers, body } = {}) => {
    const response = await fetch(origin + path, {
      headers: { 'x-user': user, ...(body && { 'content-type': 'application/json' }), ...headers },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    })
    return { status: response.status, headers: response.headers, text: await response.text() }
  }

const stateOf = async (send: Send): Promise<unknown> => JSON.parse((await send('/state')).text)

/** For each function that the integrations export, what a client sees of it on the servers in testdata/. */
export const integrationChecks: Readonly<Record<string, (send: Send) => Promise<void>>> = {
  async adminApp(send) {
    const user = 'staff'
    for (const mount of ['/admin', '/tenants/acme/admin']) {
      expect(await send(`${mount}/v1/queues`)).toMatchObject({ status: 403 })
      expect(await send(`${mount}/v1/queues`, { user })).toMatchObject({ status: 200 })
      expect(await send(mount, { user })).toMatchObject({ status: 200, text: expect.stringMatching(/<html/) })
      const added = await send(`${mount}/v1/queues/mails/jobs`, { user, body: { data: 1 } })
      expect(added.status, added.text).toBeLessThan(300)
      const waiting = await send(`${mount}/v1/queues/mails/jobs?state=waiting`, { user })
      expect(waiting.text).toContain(JSON.parse(added.text).id)
    }
    expect(await stateOf(send)).toMatchObject({ audited: [user, user] })
  },

  async idempotent(send) {
    const charge = (user: string, amount: number) =>
      send('/charges', { user, headers: { 'idempotency-key': 'k-1' }, body: { amount } })
    const first = { status: 201, text: '{"number":1,"amount":5,"hasKey":true}' }
    expect(await charge('alice', 5)).toMatchObject(first)
    expect(await charge('alice', 5)).toMatchObject(first)
    expect(await charge('alice', 6)).toMatchObject({ status: 422 })
    expect(await charge('bob', 5)).toMatchObject({
      status: 201,
      text: '{"number":2,"amount":5,"hasKey":true}',
    })
  },

  async participant(send) {
    const request = (phase: string) =>
      send('/hold', { headers: { 'dure-hold': 'h-1', 'dure-phase': phase }, body: { seat: 'a1' } })
    expect(await request('try')).toMatchObject({ status: 200 })
    expect(await stateOf(send)).toMatchObject({ seat: 'held' })
    expect(await request('confirm')).toMatchObject({ status: 200 })
    expect(await request('cancel')).toMatchObject({ status: 409 })
    expect(await stateOf(send)).toMatchObject({ seat: 'sold' })
  },

  async rateLimit(send) {
    expect(await send('/search')).toMatchObject({ status: 200, text: 'found' })
    const refused = await send('/search')
    expect(refused.status).toBe(429)
    expect(Number(refused.headers.get('retry-after'))).toBeGreaterThan(0)
    expect(await send('/search', { user: 'bob' })).toMatchObject({ status: 200 })
  },

  async sessions(send) {
    const { status, headers, text } = await send('/notes', { body: { text: 'hello' } })
    expect(status, text).toBe(200)
    expect(headers.get('set-cookie')).toContain(`dure-session=${headers.get('dure-session')};`)
    expect((await send('/state')).headers.get('set-cookie')).toBeNull()
  },
}
