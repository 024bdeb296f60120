// `print-jobs.ts TIER`: prints the arguments of each parallel job of a GitHub workflow, as a JSON array.
import { tiers } from './suites.ts'

const jobs = tiers[process.argv[2]!]!.suites.flatMap(({ name, shards }) =>
  shards === undefined
    ? [name]
    : Array.from({ length: shards }, (_, at) => `${name} --shard=${at + 1}/${shards}`),
)
console.log(JSON.stringify(jobs))
