import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadAll } from 'js-yaml'

export const ROOT = join(import.meta.dirname, '../../..')
export const MANIFESTS = join(ROOT, 'deploy/kubernetes')

export interface Manifest {
  readonly apiVersion: string
  readonly kind: string
  readonly metadata: { readonly name: string }
}

interface Kustomization {
  readonly namespace: string
  readonly resources: readonly string[]
  readonly configMapGenerator: readonly { readonly name: string; readonly files: readonly string[] }[]
}

export const readYaml = <Document = Manifest>(file: string): Document[] =>
  loadAll(readFileSync(join(MANIFESTS, file), 'utf8')) as Document[]

export const kustomization = readYaml<Kustomization>('kustomization.yaml')[0]!

/** The object of the kustomization with this kind and name. */
export function manifest<Shape>(kind: string, name: string): Shape {
  const found = kustomization.resources
    .flatMap((file) => readYaml(file))
    .find((object) => object.kind === kind && object.metadata.name === name)
  if (found === undefined) throw new Error(`the kustomization has no ${kind} ${name}`)
  return found as Shape
}
