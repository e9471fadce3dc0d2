// kafkajs over TLS, as a user: `node login.js BOOTSTRAP PREFIX`; see sasl.rs.
'use strict'

const assert = require('node:assert/strict')
const { readFileSync } = require('node:fs')
const { Kafka, logLevel } = require('kafkajs')

const [bootstrap, prefix] = process.argv.slice(2)
const { LOGIN_CA, LOGIN_USER, LOGIN_PASSWORD } = process.env
const topic = prefix + 'kafkajs'

const client = (password) =>
  new Kafka({
    brokers: [bootstrap],
    ssl: { ca: readFileSync(LOGIN_CA) },
    sasl: { mechanism: 'scram-sha-512', username: LOGIN_USER, password },
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 50, retries: 8 },
  })

async function check(name, body) {
  try {
    await body()
    console.log(`ok ${name}`)
  } catch (error) {
    process.exitCode = 1
    console.log(`not ok ${name}: ${String(error).replaceAll('\n', ' ')}`)
  }
}

async function produce(password, topic) {
  const producer = client(password).producer()
  try {
    await producer.connect()
    await producer.send({ topic, messages: [{ value: 'value' }] })
  } finally {
    await producer.disconnect()
  }
}

async function consume() {
  const consumer = client(LOGIN_PASSWORD).consumer({ groupId: topic, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  const value = await new Promise((resolve) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(message.value.toString()) })
  })
  await consumer.disconnect()
  assert.equal(value, 'value')
}

async function main() {
  await check('records', async () => {
    await produce(LOGIN_PASSWORD, topic)
    await consume()
  })
  await check('wrong-password', () => assert.rejects(produce(LOGIN_PASSWORD + '!', topic), { name: 'KafkaJSSASLAuthenticationError' }))
  const isDenied = (error) => error.cause.type === 'TOPIC_AUTHORIZATION_FAILED'
  await check('no-rule', () => assert.rejects(produce(LOGIN_PASSWORD, 'others-kafkajs'), isDenied))
}

main()
