import { findKafka } from '../../bench/contenders/kafka/kafka-server.ts'
import { hasPrerequisite } from '../suites/prerequisite.ts'

/** Undefined when Kafka is not installed. */
export function requireKafka(): ReturnType<typeof findKafka> {
  const found = findKafka()
  hasPrerequisite({
    name: 'Kafka',
    isPresent: found !== undefined,
    remedy: 'put java in PATH, and the jars of Kafka in $KAFKA_HOME/libs',
    requiredBy: 'DURE_REQUIRE_ENGINES',
  })
  return found
}
