/** Stands in for the providers and for the customers' webhook endpoints, and records what they receive. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'

interface Mail {
  to: string
  subject: string
  text: string
}

export class OutsideWorld implements AsyncDisposable {
  readonly mails: Mail[] = []
  readonly buckets = new Set<string>()
  readonly indexed: { tenantId: string; version: number }[] = []
  readonly charges: unknown[] = []
  readonly uploads: { file: string; offset: number }[] = []
  readonly webhooks: { tenant: string; version: number; status: number; atMs: number }[] = []
  /** The endpoints of these tenants respond with 429 and Retry-After. */
  readonly overloaded = new Set<string>()
  /** An upload at this offset gets no response, so that the tour can act in the middle of an export. */
  stallAtOffset: number | undefined
  /** The number of stalled uploads that their worker has not aborted. */
  stalledUploads = 0
  #server: Server | undefined

  /** Returns the base URL. */
  async listen(): Promise<string> {
    this.#server = serve({ fetch: this.#routes().fetch, hostname: '127.0.0.1', port: 0 }) as Server
    await once(this.#server, 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server?.closeAllConnections()
    await this.#server?.[Symbol.asyncDispose]()
  }

  #routes(): Hono {
    const mailKeys = new Set<string | undefined>()
    return new Hono()
      .post('/mails', async (c) => {
        const [key, mail] = [c.req.header('idempotency-key'), await c.req.json<Mail>()]
        if (!mailKeys.has(key)) this.mails.push(mail)
        mailKeys.add(key)
        return c.json({})
      })
      .post('/buckets/:action', async (c) => {
        const { tenantId } = await c.req.json<{ tenantId: string }>()
        if (c.req.param('action') === 'create') this.buckets.add(tenantId)
        else this.buckets.delete(tenantId)
        return c.json({})
      })
      .post('/search', async (c) => {
        this.indexed.push(await c.req.json())
        return c.json({})
      })
      .post('/search/delete', (c) => c.json({}))
      .post('/charges', async (c) => {
        // Unlike a real provider, this one ignores the key, so that a repeated call would show.
        this.charges.push(await c.req.json())
        return c.json(`ch_${this.charges.length}`)
      })
      .post('/uploads', async (c) => {
        const { file, offset } = await c.req.json<{ file: string; offset: number }>()
        if (offset === this.stallAtOffset) {
          this.stalledUploads++
          await once(c.req.raw.signal, 'abort')
          this.stalledUploads--
        } else this.uploads.push({ file, offset })
        return c.json({})
      })
      .post('/webhooks/:tenant', async (c) => {
        const [tenant, { version }] = [c.req.param('tenant'), await c.req.json<{ version: number }>()]
        const status = this.overloaded.has(tenant) ? 429 : 200
        this.webhooks.push({ tenant, version, status, atMs: Date.now() })
        return c.body(null, status, status === 429 ? { 'retry-after': '3' } : {})
      })
  }
}
