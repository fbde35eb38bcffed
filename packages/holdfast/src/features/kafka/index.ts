/**
 * What a service stores about its Kafka topics. `adapters/kafka` has the code that talks to Kafka.
 */
export { kafkaFeature, type KafkaResults } from './feature.ts'
export { type Move, type Position, type StoredPosition, TopicPositions } from './positions.ts'
