import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { clientCertificatesIn } from '../../runtime/node/network/tls.ts'
import type { CommandContext } from '../command-context.ts'
import { type GlobalOptions, localCluster } from '../options.ts'
import { addressList } from '../parse/arguments.ts'

export interface NamedCluster {
  readonly name: string
  /** The addresses of the cluster's nodes. Undefined for a local cluster that `dure up` started in `data/NAME`. */
  readonly addresses: readonly string[] | undefined
}

export type Pair = readonly [NamedCluster, NamedCluster]

export interface PairOptions extends GlobalOptions {
  /** The values of `--certificates-of`, each `NAME=PATH`: a cluster's name and the path of its TLS certificates. */
  readonly certificatesOf?: readonly string[]
}

export function namedPair(one: string, other: string): Pair {
  const pair = [namedCluster(one), namedCluster(other)] as const
  if (pair[0].name !== pair[1].name) return pair
  throw new DureError('invalid', `both clusters are called ${pair[0].name}: give them different names`)
}

function namedCluster(given: string): NamedCluster {
  const [name = '', addresses] = given.split('=', 2)
  if (!/^[a-z0-9-]{1,32}$/.test(name)) {
    const advice = 'use lower-case letters, digits and dashes, such as eu or eu=10.0.0.1:7001'
    throw new DureError('invalid', `invalid cluster name ${JSON.stringify(name)}: ${advice}`)
  }
  return { name, addresses: addresses === undefined ? undefined : addressList(addresses) }
}

/** Connects to the two clusters that a link command names, each with its own certificates and token. */
export class LinkedClusters implements AsyncDisposable {
  readonly #context: CommandContext
  readonly #options: PairOptions
  readonly #certificates = new Map<string, string>()
  readonly #stores: KeyValueStore[] = []

  constructor(context: CommandContext, pair: Pair, options: PairOptions) {
    this.#context = context
    this.#options = options
    for (const given of options.certificatesOf ?? []) {
      const [, name = '', path = ''] = /^([^=]+)=(.+)$/.exec(given) ?? []
      if (!pair.some((cluster) => cluster.name === name)) {
        const advice = `write ${pair[0].name}=PATH or ${pair[1].name}=PATH`
        throw new DureError('invalid', `--certificates-of is ${JSON.stringify(given)}: ${advice}`)
      }
      this.#certificates.set(name, path)
    }
  }

  addressesOf({ name, addresses }: NamedCluster): readonly string[] {
    if (addresses !== undefined) return addresses
    const { connect: _, ...options } = this.#options
    return localCluster({ ...options, directory: `./data/${name}` }, 'link').nodes.map(({ peer }) => peer)
  }

  async connect(cluster: NamedCluster): Promise<KeyValueStore> {
    const { shell } = this.#context
    const certificates = this.#certificates.get(cluster.name) ?? this.#options.certificates
    const token = shell.env[`DURE_USER_TOKEN_${cluster.name.toUpperCase().replaceAll('-', '_')}`]
    const store = await shell.connect({
      anyFormat: true,
      addresses: this.addressesOf(cluster),
      pinned: false,
      ...(certificates !== undefined && { tls: clientCertificatesIn(certificates) }),
      ...(token !== undefined && { token }),
    })
    this.#stores.push(store)
    return store
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#stores.map((store) => store.close({ timeoutMs: 0 })))
  }
}
