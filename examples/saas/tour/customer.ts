import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'

/** An HTTP client of the API, for one tenant. */
export class Customer {
  readonly name: string
  readonly email: string
  id = ''
  apiKey = ''
  readonly #apiUrl: string

  constructor(name: string, apiUrl: string) {
    this.name = name
    this.email = `owner@${name}.example`
    this.#apiUrl = apiUrl
  }

  /** Returns the status of the response. */
  async signUp(worldUrl: string): Promise<number> {
    const webhookUrl = `${worldUrl}/webhooks/${this.name}`
    const response = await this.request('POST /signup', { email: this.email, webhookUrl })
    if (response.ok) Object.assign(this, await response.json())
    return response.status
  }

  request(route: string, body?: object, headers: Record<string, string> = {}): Promise<Response> {
    const [method, path] = route.split(' ')
    return fetch(this.#apiUrl + path, {
      method,
      headers: { authorization: `Bearer ${this.apiKey}`, ...headers },
      body: JSON.stringify(body),
    })
  }

  /** Returns the JSON of the response, and throws unless the request has succeeded. */
  async call<Result>(route: string, body?: object): Promise<Result> {
    const response = await this.request(route, body)
    const text = await response.text()
    if (!response.ok) throw new Error(`${route} responded with ${response.status}: ${text}`)
    return JSON.parse(text || 'null')
  }

  /** Starts an export. `events` fills with its server-sent events until `ended` resolves. */
  async startExport(): Promise<{ id: string; events: ExportEvent[]; ended: Promise<void> }> {
    const { id } = await this.call<{ id: string }>('POST /api/exports')
    const { body } = await this.request(`GET /api/exports/${id}`)
    const events: ExportEvent[] = []
    const read = async () => {
      for await (const line of createInterface(Readable.fromWeb(body!)))
        if (line.startsWith('data: ')) events.push(JSON.parse(line.slice('data: '.length)))
    }
    return { id, events, ended: read() }
  }
}

export interface ExportEvent {
  readonly state: string
  readonly progress?: { readonly done: number; readonly total: number }
  readonly result?: { readonly documents: number }
}
