/** What the stories of a round share. It prints as the options that repeat it. */
record Round(Cluster kafka, Cluster railgun, long seed, int number) {
    Dice dice(String purpose) {
        return new Dice((this + purpose).hashCode());
    }

    @Override
    public String toString() {
        return "SEED=" + seed + " NODES=" + kafka.nodes.size() + " ROUND=" + number +
            (Main.PERCENT != 100 ? " PERCENT=" + Main.PERCENT : "");
    }
}
