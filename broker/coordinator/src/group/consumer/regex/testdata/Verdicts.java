import com.google.re2j.Pattern;
import com.google.re2j.PatternSyntaxException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.LinkedHashSet;
import java.util.Random;
import java.util.Set;

/** Writes re2j.txt: what RE2/J says of generated expressions. Run: java -cp re2j-1.8.jar Verdicts.java > re2j.txt */
class Verdicts {
    static final String[] NAMES = {
        "a", "b", "A", "ab", "aa", "a.b", "a-b", "-", "0", "_", "", "aab", "B", "abc", "00", "]", "[", "&", "~", "^", "{2}", "k", "a{2}", " ", "a_0"
    };
    static final String[] ATOMS = {
        "a", "b", "A", "-", "0", ".", "\\.", "_", "&&", "~", "ü", "K", "]", "}", "{", "{,3}", "{01}", "{x}", "^", "$", "\\d", "\\D", "\\w", "\\S", "\\pL",
        "\\PN", "\\p{L}", "\\p{Latin}", "\\P{Lu}", "\\p{^L}", "\\P{^Nd}", "\\p{Any}", "\\p{Cs}", "\\p{Common}", "\\p{Greek}", "\\x61", "\\x{61}",
        "\\x{2d}", "\\07", "\\141", "\\060", "\\Qa.b\\E", "\\Q\\E", "\\Q-", "\\E", "\\A", "\\z", "\\b", "\\B", "\\_", "\\-", "\\t", "\\x{d800}",
        "(?i)", "(?-i)", "(?)", "(?s)", "(?im-s)", "(?ii)"
    };
    static final String[] WRONG = {
        "\\1", "\\u0041", "\\Z", "\\C", "\\q", "\\x{110000}", "\\x{}", "\\xg", "\\p{Alpha}", "\\p{latin}", "\\p{Letter}", "\\pX", "\\p{", "\\8", "(?=a)",
        "(?<!a)", "(?x)", "(?i-)", "(?P<a b>a)", "(?P>a)", "{2,1}", "{1001}", "(", ")", "[", "[a", "\\", "*", "++", "(?#a)", "(?u)", "(?P=n)", "\\G"
    };
    static final String[] ITEMS = {
        "a", "b", "A", "-", "a-c", "+--", "--a", "]", "^", "[", "&&", "~~", ".", "\\d", "\\W", "\\pL", "\\p{Lu}", "\\P{L}", "\\x61", "\\x{2d}-0", "\\07",
        "\\-", "\\]", "[:alpha:]", "[:^word:]", "[:upper:]", "[:", "\\t", "c-a", "\\Q", "\\b", "[:nope:]", "\\u0041", "a-\\d", "\\d-z", "ü", "\\x{d800}",
        "\\x{d800}-\\x{e000}", "\\p{Any}", "\\Z", "|", "*", "(", "{"
    };
    static final String[] REPETITIONS = {"*", "+", "?", "*?", "{2}", "{1,}", "{0,2}", "{1,2}?", "{0}"};
    static final String[] GROUPS = {"(", "(?:", "(?i:", "(?-i:", "(?s-i:", "(?P<n>", "(?<n>", "(?P<o_1>"};

    final Random random;

    Verdicts(long seed) {
        random = new Random(seed);
    }

    String one(String[] of) {
        return of[random.nextInt(of.length)];
    }

    String set() {
        StringBuilder set = new StringBuilder(random.nextInt(3) == 0 ? "[^" : "[");
        for (int i = random.nextInt(3); i >= 0; i--) set.append(one(ITEMS));
        return set.append("]").toString();
    }

    String sequence(int depth) {
        StringBuilder text = new StringBuilder();
        for (int i = random.nextInt(4); i >= 0; i--) {
            int kind = random.nextInt(40);
            if (kind == 0) text.append(one(WRONG));
            else if (kind < 8) text.append(set());
            else if (kind < 14 && depth < 3) text.append(one(GROUPS)).append(sequence(depth + 1)).append(")");
            else if (kind < 17) text.append("|");
            else text.append(one(ATOMS));
            if (random.nextInt(4) == 0) text.append(one(REPETITIONS));
        }
        return text.toString();
    }

    static String verdict(String expression) {
        Pattern pattern;
        try {
            pattern = Pattern.compile(expression);
        } catch (PatternSyntaxException refused) {
            return "refused";
        }
        StringBuilder matches = new StringBuilder();
        for (String name : NAMES) matches.append(pattern.matcher(name).matches() ? '1' : '0');
        return matches.toString();
    }

    public static void main(String[] arguments) {
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        long seed = arguments.length > 0 ? Long.parseLong(arguments[0]) : 1;
        int count = arguments.length > 1 ? Integer.parseInt(arguments[1]) : 3000;
        out.println("# What RE2/J 1.8 says of expressions: whether each of the names in the first line matches as a whole. Written by Verdicts.java.");
        out.println(String.join("\t", NAMES));
        Set<String> all = new LinkedHashSet<>();
        for (String[] each : new String[][] {ATOMS, WRONG}) for (String text : each) all.add(text);
        for (String item : ITEMS) all.add("[" + item + "]");
        Verdicts verdicts = new Verdicts(seed);
        while (all.size() < count) {
            String expression = verdicts.sequence(0);
            if (!expression.startsWith("# ")) all.add(expression);
        }
        for (String expression : all) out.println(expression + "\t" + verdict(expression));
    }
}
