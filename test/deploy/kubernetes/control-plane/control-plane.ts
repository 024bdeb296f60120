import { execFile } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { vi } from 'vitest'
import { freePorts } from '../../../../src/proof/clusters/free-ports.ts'
import { OwnedProcess } from '../../../../src/proof/clusters/processes/owned-process.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'
import { kustomization, MANIFESTS } from '../manifests.ts'

export const PATIENCE = { timeout: 120_000, interval: 500 }

const CONTROLLERS = 'statefulset,job,serviceaccount,persistentvolume-binder'

/**
 * The control plane of Kubernetes on loopback, with its own kubeconfig and a copy of the manifests. It has no kubelet,
 * so no container runs, and a test reports the status of pods.
 */
export class ControlPlane {
  readonly directory = temporaryDirectory('control-plane')
  readonly #kubeconfig = join(this.directory, 'kubeconfig')
  readonly #processes: OwnedProcess[] = []
  readonly #programs: string

  /** `programs` is the directory of `kubectl` and the servers. */
  constructor(programs: string) {
    this.#programs = programs
    cpSync(MANIFESTS, join(this.directory, 'deploy/kubernetes'), { recursive: true })
  }

  async start(featureGates: string): Promise<void> {
    const [clientPort, peerPort, apiPort] = await freePorts(3)
    const [etcd, peer] = [clientPort, peerPort].map((port) => `http://127.0.0.1:${port}`)
    this.#run('etcd', process.env.ETCD?.split(delimiter)[0] ?? 'etcd', {
      'data-dir': join(this.directory, 'etcd'),
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
    })
    const token = randomUUID()
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
    const key = this.write('accounts.key', privateKey.export({ type: 'pkcs1', format: 'pem' }).toString())
    this.#runComponent('kube-apiserver', {
      'etcd-servers': etcd,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'secure-port': apiPort,
      'endpoint-reconciler-type': 'none',
      'cert-dir': this.directory,
      'token-auth-file': this.write('tokens.csv', `${token},admin,1,system:masters\n`),
      'authorization-mode': 'RBAC',
      // Only a kubelet would remove the taint of a new machine.
      'disable-admission-plugins': 'TaintNodesByCondition',
      'service-cluster-ip-range': '10.96.0.0/24',
      'service-account-issuer': 'test',
      'service-account-key-file': key,
      'service-account-signing-key-file': key,
      'feature-gates': featureGates,
    })
    const cluster = {
      server: `https://127.0.0.1:${apiPort}`,
      'certificate-authority': join(this.directory, 'apiserver.crt'),
    }
    const context = { cluster: 'test', user: 'test', namespace: kustomization.namespace }
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': 'test',
      users: [{ name: 'test', user: { token } }],
      clusters: [{ name: 'test', cluster }],
      contexts: [{ name: 'test', context }],
    }
    writeFileSync(this.#kubeconfig, JSON.stringify(config))
    await vi
      .waitFor(() => this.shell('kubectl get --raw /readyz'), PATIENCE)
      .catch((cause) => {
        throw new Error(`the API server did not start:\n${this.#logOf('kube-apiserver')}`, { cause })
      })
    this.#runClient('kube-controller-manager', { controllers: CONTROLLERS, 'feature-gates': featureGates })
  }

  /** From now on, pods are placed on machines. The deletion of such a pod would wait for its kubelet. */
  startScheduler(): void {
    this.#runClient('kube-scheduler', {})
  }

  /** Runs a command line of the guide, as in the root of a checkout, and returns its output. */
  async shell(line: string): Promise<string> {
    // Nothing else is inherited, so `kubectl` can reach no other cluster.
    const env = {
      PATH: `${this.#programs}${delimiter}${process.env.PATH}`,
      HOME: this.directory,
      KUBECONFIG: this.#kubeconfig,
    }
    const options = { cwd: this.directory, env, timeout: PATIENCE.timeout }
    return (await promisify(execFile)('sh', ['-ec', line], options)).stdout.trim()
  }

  async create(items: readonly object[]): Promise<void> {
    this.write('objects.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }))
    await this.shell('kubectl create -f objects.json')
  }

  /** Writes a file into the directory, and returns its path. */
  write(name: string, content: string): string {
    writeFileSync(join(this.directory, name), content)
    return join(this.directory, name)
  }

  async close(): Promise<void> {
    await Promise.all(this.#processes.map((each) => each.kill()))
    rmSync(this.directory, { recursive: true })
  }

  #runClient(name: string, flags: object): void {
    this.#runComponent(name, {
      kubeconfig: this.#kubeconfig,
      'secure-port': 0,
      'leader-elect': false,
      ...flags,
    })
  }

  #runComponent(name: string, flags: object): void {
    this.#run(name, join(this.#programs, name), flags)
  }

  #run(name: string, program: string, flags: object): void {
    const started = new OwnedProcess({
      program,
      args: Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
      logPath: join(this.directory, `${name}.log`),
      onDeath: (ending) => console.error(`${name} ended (${ending}):\n${this.#logOf(name)}`),
    })
    this.#processes.push(started)
    started.start()
    started.served()
  }

  #logOf(name: string): string {
    return readFileSync(join(this.directory, `${name}.log`), 'utf8').slice(-2_000)
  }
}
