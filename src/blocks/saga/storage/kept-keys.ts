/** The parts of a step's key that vary. `id` is that of an earlier child, if the key was inherited from it. */
export type KeyVersion = readonly [generation: number, round?: number, id?: string]

/** The ids of a fan-out's jobs. They are reused for the same queue and inputs. */
export interface KeptJobs {
  readonly queue: string
  readonly count: number
  readonly inputsHash: string | undefined
  readonly token: string
  readonly retries: number
  /** The outcomes of confirmed jobs, by index. No id deduplicates such a job, so it is not added again. */
  readonly ends?: readonly (readonly [index: number, end: object])[] | undefined
}

interface KeptChild {
  readonly saga: string
  readonly kept: KeptKeys
  /** The name of the step. 0.5.0 did not store it. */
  readonly name?: string
}

/** Whether a restart has kept a result, which only a step with the same name gets. */
export const hasKeptResults = ({ ends = {}, jobs = {} }: Partial<KeptKeys> = {}): boolean =>
  Object.keys(ends).length > 0 || Object.values(jobs).some((each) => each.ends !== undefined)

/** What a restart passes to `generation`, so that it repeats no effect. Steps are indexed by `hashOf` their name. */
export interface KeptKeys {
  readonly generation: number
  /** The generation in the keys of the steps that `steps` does not list. */
  readonly base: number
  /** In a child: the id in those keys. */
  readonly baseId?: string | undefined
  readonly steps: Readonly<Record<string, KeyVersion>>
  /** The outcomes of steps that were confirmed, were skipped or have one attempt. No key deduplicates them, so they do not run again. */
  readonly ends?: Readonly<Record<string, { readonly result?: unknown }>>
  readonly jobs?: Readonly<Record<string, KeptJobs>>
  /** What the new child of each step inherits from the old one. */
  readonly children?: Readonly<Record<string, KeptChild>>
  /** The steps that keep their keys or results, for a later restart whose journal does not name them. */
  readonly names?: readonly string[]
}
