import { findKafka } from '../../../bench/contenders/kafka/kafka-server.ts'
import { hasPrerequisite } from '../prerequisite.ts'

/** Undefined when Kafka is not installed. `DURE_KAFKA_OLDEST` selects the oldest release that Dure supports. */
export function requireKafka(): ReturnType<typeof findKafka> {
  const variable = process.env.DURE_KAFKA_OLDEST ? 'KAFKA_OLDEST_HOME' : 'KAFKA_HOME'
  const found = findKafka(process.env[variable] ?? '')
  hasPrerequisite({
    name: 'Kafka',
    isPresent: found !== undefined,
    remedy: `put java in PATH, and the jars of Kafka in $${variable}/libs`,
    requiredBy: 'DURE_REQUIRE_ENGINES',
  })
  return found
}
