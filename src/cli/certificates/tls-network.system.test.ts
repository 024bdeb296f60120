import { X509Certificate } from 'node:crypto'
import { copyFileSync } from 'node:fs'
import { createConnection } from 'node:net'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { tcpFraming } from '../../cluster/wire/frame/tcp-framing.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { DureError } from '../../foundation/errors.ts'
import { endpoint } from '../../runtime/network.ts'
import { NodeNetwork, type NodeNetworkOptions } from '../../runtime/node/network/node-network.ts'
import { certificatesIn, type TlsIdentity, type TlsSource } from '../../runtime/node/network/tls.ts'
import { NodeRandom } from '../../runtime/node/node-random.ts'
import { createCertificates } from './create-certificates.ts'
import { type Issued, issueCertificate } from './issue-certificate.ts'

const authority = await issueCertificate({ name: 'authority', days: 1 })
const identity = async (name: string, signer: Issued = authority): Promise<TlsIdentity> => {
  const { certificate, key } = await issueCertificate({ name, days: 1 }, signer)
  return { ca: authority.certificate, cert: certificate, key: key.export({ type: 'pkcs8', format: 'pem' }) }
}
const source = async (name: string, signer?: Issued): Promise<TlsSource> => {
  const own = await identity(name, signer)
  return { current: () => own }
}

const closing: NodeNetwork[] = []
afterEach(() => Promise.all(closing.splice(0).map((network) => network.close())))

async function open(
  options: Partial<NodeNetworkOptions>,
): Promise<NodeNetwork & { readonly problems: DureError[] }> {
  const problems: DureError[] = []
  const onProblem = (problem: DureError): void => void problems.push(problem)
  const network = new NodeNetwork(
    { framing: tcpFraming, clusterId: 'test', onProblem, ...options },
    new NodeRandom(),
  )
  closing.push(network)
  await network.listen()
  return Object.assign(network, { problems })
}

const listen = '127.0.0.1:0'

/** The fingerprint of the certificate that a node presents to clients. */
const shownAt = (address: string): Promise<string> =>
  new Promise((resolve, reject) => {
    const port = Number(address.split(':')[1])
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false }, () => {
      resolve(socket.getPeerCertificate().fingerprint256)
      socket.destroy()
    })
    socket.once('error', reject)
  })

describe('connections with certificates', () => {
  test('members and clients exchange messages, and new connections get a renewed certificate', async () => {
    let current = await identity('node-1')
    const one = await open({ nodeId: 1, listen, tls: { current: () => current } })
    one.onMessage((from, message) => void one.send(from, utf8(`${text(message)}!`)))
    const two = await open({
      nodeId: 2,
      listen,
      tls: await source('node-2'),
      peers: new Map([[1, one.address!]]),
    })
    one.setPeers(new Map([[2, two.address!]]))
    const heard: string[] = []
    two.onMessage((_, message) => void heard.push(text(message)))
    await expect.poll(() => two.send(endpoint(1), utf8('from two'))).toBe('accepted')
    await expect.poll(() => heard).toEqual(['from two!'])
    for (let i = 0; i < 3; i++) {
      current = await identity('node-1')
      expect(await shownAt(one.address!)).toBe(new X509Certificate(current.cert!).fingerprint256)
      const client = await open({ clusterId: '', tls: await source('client') })
      const answers: string[] = []
      client.onMessage((_, message) => void answers.push(text(message)))
      client.send(client.connect(one.address!), utf8('from a client'))
      await expect.poll(() => answers).toEqual(['from a client!'])
    }
  })

  test('a client with no certificate, or with one from another authority, is refused', async () => {
    const one = await open({ nodeId: 1, listen, tls: await source('node-1') })
    const heard: string[] = []
    one.onMessage((_, message) => void heard.push(text(message)))
    const strangers = [
      {},
      { tls: await source('client', await issueCertificate({ name: 'authority', days: 1 })) },
    ]
    for (const options of strangers) {
      const stranger = await open({ clusterId: '', ...options })
      const lost = vi.fn()
      stranger.onMessage(() => {})
      stranger.onDisconnect(lost)
      stranger.send(stranger.connect(one.address!), utf8('let me in'))
      await expect.poll(() => lost).toHaveBeenCalled()
    }
    await expect.poll(() => one.problems[0]?.message).toContain('refused a connection from 127.0.0.1:')
    expect(heard).toEqual([])
  })

  test('a client that hangs up before the handshake is not reported as refused', async () => {
    const one = await open({ nodeId: 1, listen, tls: await source('node-1') })
    createConnection(Number(one.address!.split(':')[1]), '127.0.0.1').end()
    await expect.poll(() => one.problems[0]?.message).toContain('ended during its TLS handshake')
  })

  test('a client that connects without TLS gets an error that says so', async () => {
    const one = await open({ nodeId: 1, listen, tls: await source('node-1') })
    one.onMessage(() => {})
    const client = await open({ clusterId: '' })
    client.onMessage(() => {})
    client.send(client.connect(one.address!), utf8('let me in'))
    await expect.poll(() => client.problems[0]?.message).toContain('pass `tls` or --certificates')
  })

  test('a certificate of a client or of another member cannot be used to impersonate a member', async () => {
    const one = await open({ nodeId: 1, listen, tls: await source('node-1') })
    one.onMessage(() => {})
    for (const name of ['client', 'node-3']) {
      const liar = await open({ nodeId: 2, tls: await source(name), peers: new Map([[1, one.address!]]) })
      await expect
        .poll(() => liar.problems.map(({ message }) => message).join())
        .toContain('not that of node-2')
      expect(liar.isReachable(endpoint(1))).toBe(false)
    }
  })

  test('the old certificate stays in use until both its key file and its certificate file are replaced', async () => {
    const directory = temporaryDirectory('certificates')
    const create = (to: string) =>
      createCertificates({ directory: join(directory, to), nodes: 1, hosts: [], days: 1 })
    await create('used')
    await create('next')
    // The fake clock starts at zero, so the source must never read the real one.
    vi.useFakeTimers({ toFake: ['performance'] })
    try {
      const used = certificatesIn(join(directory, 'used'), 'node-1')
      const before = used.current()
      const replace = (file: string) => {
        copyFileSync(join(directory, 'next', file), join(directory, 'used', file))
        vi.advanceTimersByTime(1_000_000)
        return used.current()
      }
      expect(replace('node-1.key')).toBe(before)
      expect(replace('node-1.crt').cert).not.toEqual(before.cert)
    } finally {
      vi.useRealTimers()
    }
  })
})
