// stage: copies a stream in transactions of a keyed group, with the JavaScript package of the
// release. It ends at the end of its input. Usage: stage.mjs PACKAGE_DIR SOURCE TARGET
const [folder, source, target] = process.argv.slice(2);
const { connect } = await import(`${folder}/dist/node.js`);
const client = await connect(process.env.RAILGUN_SERVER, { timeoutMs: 60000 });
const options = { group: "js", mode: "keyed", transactional: true };
const consumer = await client.stream(source).consume(options);
process.stdin.on("end", () => consumer.drain()).resume();
for await (const message of consumer) {
  try {
    const output = { stream: target, key: message.key, payload: message.payload };
    await consumer.commit(message, [output]);
  } catch (error) {
    console.error(error.message); // the message comes again, unless it is committed
  }
}
await client.close();
