import { parseArgs } from 'node:util'
import { listen, newApp } from '../common/http.ts'
import type { ServiceName } from '../common/service.ts'

const options = {
  seconds: { type: 'string', default: '600' },
  seed: { type: 'string', default: '1' },
  /** Maximum orders per second. */
  rate: { type: 'string', default: '50' },
  /** The ports of the user, order, payment and catalogue services. Without a fourth, the catalogue takes a free one. */
  ports: { type: 'string', default: '9001,9002,9003' },
  /** Addresses of an existing cluster. By default a temporary one is started. */
  connect: { type: 'string' },
  /** The trace endpoint, such as `http://127.0.0.1:8080/v1/traces` on a node of `dure up`. */
  traces: { type: 'string' },
} as const

export interface ChaosOptions {
  readonly seconds: number
  readonly seed: string
  readonly rate: number
  readonly ports: Readonly<Record<ServiceName, string>>
  readonly addresses: readonly string[] | undefined
  readonly traces: string | undefined
}

/** Reads the flags of `chaos.ts`, and exits if one is invalid. */
export async function chaosOptions(): Promise<ChaosOptions> {
  const { values } = parseArgs({ options })
  function refuse(flag: keyof typeof options, advice: string): never {
    console.error(`--${flag} is ${values[flag]}: use ${advice}`)
    process.exit(64)
  }
  const positive = (flag: 'seconds' | 'rate'): number =>
    Number(values[flag]) > 0 ? Number(values[flag]) : refuse(flag, 'a positive number')

  if (!/^\d+(,\d+){2,3}$/.test(values.ports)) refuse('ports', 'three or four ports, separated by commas')
  const [user, order, payment, catalogue] = values.ports.split(',')
  return {
    seconds: positive('seconds'),
    seed: values.seed,
    rate: positive('rate'),
    ports: { user: user!, order: order!, payment: payment!, catalogue: catalogue ?? (await freePort()) },
    addresses: values.connect?.split(','),
    traces: values.traces,
  }
}

/** Port 0 would change with each restart, but a reservation is confirmed at the address where it was tried. */
async function freePort(): Promise<string> {
  const { server, url } = await listen(newApp(), 0)
  server.close()
  return new URL(url).port
}
